package keyspace

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

func TestValuesSurviveAsOwners(t *testing.T) {
	values := [][]byte{nil, []byte("plain"), []byte("base64:"), []byte("base64:YQ"), []byte("é\n"),
		bytes.Repeat([]byte("a"), sema.MaxOwnerBytes), make([]byte, maxEncodedBytes)}
	random := rand.NewChaCha8([32]byte{1})
	for length := range maxEncodedBytes {
		value := make([]byte, length)
		_, _ = random.Read(value)
		values = append(values, value)
	}
	for _, value := range values {
		owner, err := ownerOf(value)
		if err != nil || sema.ValidateOwner(owner) != nil {
			t.Fatalf("ownerOf(%q) = %q, %v", value, owner, err)
		}
		if got := valueOf(wire.KeyState{Token: 1, Owner: owner}); got != string(value) {
			t.Errorf("%q came back as %q", value, got)
		}
	}
	for _, value := range []string{strings.Repeat("a", sema.MaxOwnerBytes+1), strings.Repeat("\x00", maxEncodedBytes+1), "sema-lock:a"} {
		if owner, err := ownerOf([]byte(value)); err == nil {
			t.Errorf("ownerOf(%q) = %q, want an error", value, owner)
		}
	}
}

func TestDatabasesDoNotShareNames(t *testing.T) {
	seen := map[string]bool{}
	for db := range Databases {
		for _, key := range []string{"a", "1/a", "/a", "redis-db1/a", "redis-db15/a", "redis-db01/a", "redis-db0/a", "redis-db1"} {
			name, err := lockName(db, []byte(key))
			if reserved := db == 0 && (key == "redis-db1/a" || key == "redis-db15/a"); reserved != (err != nil) {
				t.Errorf("lockName(%d, %q) = %q, %v", db, key, name, err)
			}
			if err == nil && seen[name] {
				t.Errorf("%q is the name of two keys", name)
			}
			seen[name] = true
		}
	}
}

func TestGuessesAreBounded(t *testing.T) {
	var g guesses
	now := time.Now()
	const count = 2*generationSize + 10
	for i := range count {
		g.update([]wire.SwapStep{{Name: strconv.Itoa(i)}}, []wire.KeyState{{Token: 1, Left: time.Second}}, now)
	}
	if size := len(g.young) + len(g.old); size > 2*generationSize {
		t.Errorf("the cache has %d entries", size)
	}
	recent := strconv.Itoa(count - generationSize)
	if g.get(recent, now).Token != 1 {
		t.Error("a recent guess was evicted")
	}
	if g.get(recent, now.Add(2*time.Second)).Token != 0 {
		t.Error("an expired lock is guessed to be held")
	}
}
