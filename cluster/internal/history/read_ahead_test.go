package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// scanCounter counts the calls of Err, which a scan of the machine makes at least once, and a lookup does not.
type scanCounter struct {
	context.Context
	scans int
}

func (c *scanCounter) Err() error {
	c.scans++
	return nil
}

func TestPagingScansTheMachineOnlyFewTimes(t *testing.T) {
	const locks = 1000
	for name, age := range map[string]time.Duration{"held": 0, "expired": time.Hour} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.minReadAhead = 1
			for i := range locks / 2 {
				n.acquire(fmt.Sprint("job/", i), nil)
				n.acquire("readers", &sema.Terms{Shared: true})
			}
			n.pass(age)
			n.apply(fsm.Command{Kind: fsm.Query})
			ctx := &scanCounter{Context: t.Context()}
			read := 0
			for q, more := (sema.HistoryQuery{Limit: 10}), true; more; more = q.After != "" {
				q.Until = n.now().In(time.FixedZone("", 1800)) // each request is decoded with its own location
				page, err := n.History(ctx, q, nil)
				n.check(err)
				read += len(page.Records)
				q.After = page.Next
			}
			if read != locks || ctx.scans > maxScans+3 {
				t.Errorf("read %d of %d locks with %d scans", read, locks, ctx.scans)
			}
		})
	}
}

// Locks are granted and released, and they expire, between the pages.
func TestReadAheadReturnsThePagesOfAScan(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := newNode(t)
		n.minReadAhead = []int{8, minReadAhead}[seed%2]
		var granted []fsm.Hold
		grant := func() {
			c := fsm.Command{Kind: fsm.Acquire, Name: fmt.Sprintf("%c/%d", 'a'+random.IntN(2), random.IntN(40)), Owner: "owner",
				Timeout: time.Duration(1+random.IntN(40)) * time.Second, Terms: &sema.Terms{Shared: true}}
			granted = append(granted, fsm.Hold{Name: c.Name, Token: n.apply(c).Info.Token})
		}
		for range 100 {
			grant()
		}
		q := sema.HistoryQuery{Prefix: []string{"", "", "a/"}[seed%3]}
		for more := true; more; more = q.After != "" {
			q.Limit = 1 + random.IntN(5)
			want := n.scanPage(q)
			got, err := n.History(t.Context(), q, nil)
			n.check(err)
			if !reflect.DeepEqual(got.Records, want.Records) || got.Next != want.Next {
				t.Fatalf("seed %d, after %q:\ngot  %+v\nwant %+v", seed, q.After, got, want)
			}
			q.After = got.Next
			n.pass(time.Duration(random.IntN(2000)) * time.Millisecond)
			grant()
			ended := granted[random.IntN(len(granted))]
			n.release(ended.Name, ended.Token)
		}
	}
}

// scanPage returns a page without the help of a readAhead.
func (n *node) scanPage(q sema.HistoryQuery) sema.History {
	page, err := n.History(context.Background(), q, []string{""}) // all names, but as another caller
	n.check(err)
	q.After = page.Next
	n.readAheads.take(q, []string{""})
	return page
}

func TestReadAheadsAreBoundedAndPrivate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r readAheads
		query := func(i int) sema.HistoryQuery { return sema.HistoryQuery{After: fmt.Sprint(i)} }
		for i := range maxReadAheads + 1 {
			r.put(&readAhead{query: query(i)})
		}
		if r.take(query(0), nil) != nil || r.take(query(1), []string{"a/"}) != nil || r.take(query(1), nil) == nil {
			t.Error("want only the newest, and only for the same permissions")
		}
		time.Sleep(readAheadAge)
		synctest.Wait()
		if len(r.all) != 0 {
			t.Errorf("%d are kept after they expired", len(r.all))
		}
	})
}
