package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// Identities, clients, and callers with neither are listed separately, each with all of its holds,
// tickets and remembered outcomes.
func TestUsers(t *testing.T) {
	m := fsm.New()
	by := func(c fsm.Command, owner string) fsm.Command {
		c.Owner = owner
		return c
	}
	fill(t, m, 600, func(i int) fsm.Command {
		switch i % 6 {
		case 0, 1, 2: // requests without a client ID
			return onAccount(by(acquire(fmt.Sprintf("bill/%d/%d", i%2, i), 0, 0), "biller"), "billing", 0)
		case 3, 4:
			return by(acquire(fmt.Sprintf("jöb-%d", i), 7, uint64(i+1)), "worker")
		}
		return by(acquire(fmt.Sprintf("x%d", i), 0, 0), "nobody")
	})
	c := waiting("bill/0/0", 8, 1)
	apply(t, m, entryOf(t, at(0), by(c, "waits")))
	users, err := m.Users(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	var sum uint64
	for i := range users {
		sum += users[i].Bytes
		users[i].Bytes = 0
	}
	want := []fsm.User{
		{Identity: "billing", Owner: "biller", Prefix: "bill/"},
		{Client: clientID(7), Owner: "worker", Prefix: "jöb-"},
		{Owner: "nobody", Prefix: "x"},
		{Many: true, Owner: "waits", Prefix: "bill/0/0"},
	}
	if fmt.Sprint(users) != fmt.Sprint(want) {
		t.Errorf("got  %+v\nwant %+v", users, want)
	}
	if total := m.Bytes(); sum > total || total-sum > 200 { // except the size of the account itself
		t.Errorf("users sum to %d bytes, want about %d", sum, total)
	}
	if two, err := m.Users(t.Context(), 2); err != nil || len(two) != 2 || two[0].Identity != "billing" {
		t.Errorf("the biggest two are %+v, %v", two, err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.Users(gone, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: got %v, want context.Canceled", err)
	}
}

// Among thousands of small users, in any order, Users finds every user with 1% of the state and reports
// its size to within 0.5% of the total.
func TestUsersFindsLargeAmongManySmall(t *testing.T) {
	expensive(t)
	const holds = 30_000
	seed := time.Now().UnixNano()
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	m := fsm.New()
	fill(t, m, holds, func(i int) fsm.Command {
		client := 1000 + random.IntN(holds) // one of many small clients
		if i%2 == 0 {
			client = min(random.IntN(50), random.IntN(50)) // client 0 has 2 % of all holds, client 49 nearly none
		}
		if i > holds-holds/50 {
			client = 100 // the last ones by name
		}
		c := acquire(fmt.Sprintf("%d/%05d", client%7, i), 0, 0)
		c.Attempt = sema.Attempt{Client: benchClient(client), Seq: uint64(i + 1), LowestOpen: uint64(i + 1)}
		return c
	})
	users, err := m.Users(t.Context(), 1000)
	if err != nil {
		t.Fatal(err)
	}
	found := map[sema.ClientID]uint64{}
	for _, u := range users {
		if !u.Many {
			found[u.Client] = u.Bytes
		}
	}
	all, err := m.AllUsers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	total := m.Bytes()
	big := 0
	for _, u := range all {
		if u.Many || u.Bytes < total/100 {
			continue
		}
		big++
		if got := found[u.Client]; got > u.Bytes || got+total/200 < u.Bytes {
			t.Errorf("seed %d: client %x uses %d of %d bytes, but Users reports %d", seed, u.Client[:4], u.Bytes, total, got)
		}
	}
	if big < 5 || m.Facts().Clients < 10_000 {
		t.Errorf("only %d large users among %d clients, which invalidates the test", big, m.Facts().Clients)
	}
}

// A program that uses a new client ID for each hold is identified by the names of its holds.
func TestUsersGroupsShortLivedClients(t *testing.T) {
	m := fsm.New()
	fill(t, m, 6000, func(i int) fsm.Command {
		name := fmt.Sprintf("nightly/report-%d", i)
		if i%3 == 0 {
			name = fmt.Sprintf("%c%c/other-%d", 'a'+i%26, 'a'+i/26%26, i)
		}
		c := acquire(name, 0, 0)
		c.Attempt = sema.Attempt{Client: benchClient(i), Seq: 1, LowestOpen: 1}
		return c
	})
	users, err := m.Users(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range users {
		if share := 100 * u.Bytes / m.Bytes(); u.Prefix == "nightly/report-" && u.Many && u.Owner == "owner" && share > 35 && share < 50 {
			return
		}
	}
	t.Errorf("found %+v", users)
}

// BenchmarkUsers measures finding the largest users of a million holds.
//
//	go test -run xxx -bench Users -benchmem ./fsm
func BenchmarkUsers(b *testing.B) {
	for _, clients := range []int{1, benchMillion} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			m := fsm.New()
			holdMany(b, m, benchMillion, clients)
			b.ReportAllocs()
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var thread time.Duration
			for b.Loop() {
				before := threadTime()
				if _, err := m.Users(b.Context(), 3); err != nil {
					b.Fatal(err)
				}
				thread += threadTime() - before
			}
			b.ReportMetric(float64(thread.Milliseconds())/float64(b.N), "thread-ms/op")
		})
	}
}
