package session

import (
	cryptorand "crypto/rand"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
)

func TestNoNumberIsSkippedWhileAnAttemptIsOpen(t *testing.T) {
	as := newAttempts(NewClientID(), withSkips)
	first := as.begin().toRequest()
	want := sema.Attempt{Client: first.Client, Seq: first.Seq + 1, LowestOpen: first.Seq}
	if got := as.begin().toRequest(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNumbersStayExactInJSON(t *testing.T) {
	const limit = 1 << 53
	as := newAttempts(NewClientID(), withSkips)
	as.current.next = limit - 2*maxSkip
	as.current.lowestOpen = as.current.next
	ids := map[sema.ClientID]bool{}
	for range 100 {
		a := as.begin()
		if a.seq >= limit {
			t.Fatalf("seq = %d", a.seq)
		}
		ids[a.from.client] = true
		a.end()
	}
	if len(ids) != 2 {
		t.Errorf("%d client IDs, want 2", len(ids))
	}
}

func TestConcurrentAcquiresMoveToOneNewID(t *testing.T) {
	as := newAttempts(NewClientID(), withSkips)
	var open []Attempt
	for range sema.MaxOpenAttempts + 1 { // two IDs, of which the first becomes idle
		open = append(open, as.begin())
	}
	copied := map[sema.ClientID]bool{}
	for _, a := range open {
		copied[a.from.client] = true
		a.end()
	}
	fresh := map[sema.ClientID]bool{}
	for _, a := range open {
		a.recordFinished(retireAfter)
		next := as.begin()
		if copied[next.from.client] {
			t.Fatal("a retired client ID was used again")
		}
		fresh[next.from.client] = true
		next.end()
	}
	if len(fresh) != 1 {
		t.Errorf("%d new client IDs, want 1", len(fresh))
	}
}

func TestClockSeparatesCopiesWithEqualEntropy(t *testing.T) {
	system := cryptorand.Reader
	defer func() { cryptorand.Reader = system }()
	draw := func() (sema.ClientID, uint64) {
		cryptorand.Reader = rand.NewChaCha8([32]byte{})
		return NewClientID(), randomSkip()
	}
	synctest.Test(t, func(t *testing.T) {
		firstID, firstSkip := draw()
		time.Sleep(time.Microsecond)
		if id, skip := draw(); id == firstID || skip == firstSkip {
			t.Errorf("drew %x and %d, and then %x and %d", firstID, firstSkip, id, skip)
		}
	})
}
