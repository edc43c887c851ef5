package httpapi

import (
	"encoding/hex"
	"testing"

	"github.com/semanode/sema"
)

// During an upgrade, copies of a request reach nodes of different versions, which must derive the same attempt.
func TestKeyDerivationIsStable(t *testing.T) {
	number := "1"
	numbered, err := clientAttempt{caller: "caller", client: "client", attempt: &number, lowestOpen: 1}.toTransport()
	if err != nil {
		t.Fatal(err)
	}
	for want, attempt := range map[string]sema.Attempt{
		"b8bf79058855baeeb694a6f1bffeec44": namedAttempt("caller", "owner", "name", "key"),
		"8f2622348c235cca5063e59706c668c9": numbered,
	} {
		if got := hex.EncodeToString(attempt.Client[:]); got != want || attempt.Seq != 1 {
			t.Errorf("got attempt %d of client %s, want attempt 1 of %s", attempt.Seq, got, want)
		}
	}
}
