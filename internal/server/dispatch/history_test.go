package dispatch

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// revealingBackend returns results that mention names outside "mine/". It records the prefixes of the last request.
type revealingBackend struct {
	fakenode.Default
	within []string
}

func (b *revealingBackend) History(_ context.Context, req wire.HistoryRequest) (sema.History, error) {
	b.within = req.Within
	return sema.History{Records: []sema.HistoryRecord{{Parts: []sema.Part{{Name: "secret"}, {Name: "mine/a"}}}}}, nil
}

func (b *revealingBackend) Rank(_ context.Context, req wire.RankRequest) (sema.Ranking, error) {
	b.within = req.Within
	return sema.Ranking{Names: []sema.Usage{{Name: "mi", Prefix: true}, {Name: "mine/a"}}}, nil
}

func (b *revealingBackend) Deadlocks(_ context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	b.within = req.Within
	return []sema.Deadlock{{Waiters: []sema.DeadlockWaiter{
		{Owner: "me", Holds: []string{"mine/a"}, WaitingFor: "secret"},
		{Owner: "spy", Holds: []string{"secret"}, WaitingFor: "other"},
		{Owner: "you", Holds: []string{"other"}, WaitingFor: "mine/a"},
	}}}, nil
}

// readerOfMine returns a caller that may read "mine/", and acquire any name.
func readerOfMine(t *testing.T, backend wire.Backend) *Caller {
	token := access.NewToken()
	file := filepath.Join(t.TempDir(), "access.yaml")
	rules := `{identities: [{name: jobs, tokens: ["` + token.Hash().String() + `"]}],
		rules: [{who: [jobs], names: ["mine/"], rights: [read]}, {who: [jobs], names: [""], rights: [acquire]}]}
`
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	control, err := access.Open(access.Config{File: file, Every: time.Hour, Settle: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)
	d := New(Config{Backend: backend, Access: control, Calls: NewCalls()})
	return d.Caller(Origin{TLS: new(tls.ConnectionState), Authorization: []string{"Bearer " + string(token)}})
}

func TestHistorianShowsOnlyReadableNames(t *testing.T) {
	backend := new(revealingBackend)
	c := readerOfMine(t, backend)
	check := func(got any, err error, want any) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) || !slices.Equal(backend.within, []string{"mine/"}) {
			t.Errorf("got %#v, %v within %q; want %#v within mine/", got, err, backend.within, want)
		}
		backend.within = nil
	}
	page, err := c.History(t.Context(), wire.HistoryRequest{HistoryQuery: sema.HistoryQuery{Prefix: "mine/a"}})
	check(page, err, sema.History{Records: []sema.HistoryRecord{{Parts: []sema.Part{{Name: sema.HiddenName}, {Name: "mine/a"}}}}})
	ranking, err := c.Rank(t.Context(), wire.RankRequest{HistoryRequest: wire.HistoryRequest{Within: []string{"m", "secret"}}})
	check(ranking, err, sema.Ranking{Names: []sema.Usage{{Name: "mine/a"}}, Approximate: true})
	deadlocks, err := c.Deadlocks(t.Context(), wire.DeadlocksRequest{})
	check(deadlocks, err, []sema.Deadlock{{Waiters: []sema.DeadlockWaiter{
		{Owner: "me", Holds: []string{"mine/a"}, WaitingFor: sema.HiddenName},
		{Owner: SomebodyElse, Holds: []string{sema.HiddenName}, WaitingFor: sema.HiddenName},
		{Owner: "you", Holds: []string{sema.HiddenName}, WaitingFor: "mine/a"},
	}}})
}

func TestHistorianNeedsReadPermission(t *testing.T) {
	c := readerOfMine(t, new(revealingBackend))
	for _, q := range []sema.HistoryQuery{{Prefix: "secret"}, {Prefix: "mine", Exact: true}} {
		req := wire.HistoryRequest{HistoryQuery: q}
		_, historyErr := c.History(t.Context(), req)
		_, rankErr := c.Rank(t.Context(), wire.RankRequest{HistoryRequest: req})
		if !errors.Is(historyErr, sema.ErrDenied) || !errors.Is(rankErr, sema.ErrDenied) {
			t.Errorf("%+v: got %v and %v, want ErrDenied", q, historyErr, rankErr)
		}
	}
	if _, err := c.Deadlocks(t.Context(), wire.DeadlocksRequest{Prefix: "secret"}); !errors.Is(err, sema.ErrDenied) {
		t.Errorf("got %v, want ErrDenied", err)
	}
}
