package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/semanode/sema"
)

// numberedLocks lists n locks whose names are the numbers from 1, in pages of 10.
type numberedLocks struct {
	fakeBackend
	n     int
	reads *int
}

func (b numberedLocks) List(_ context.Context, req sema.ListRequest) (page sema.ListResult, err error) {
	*b.reads++
	after, _ := strconv.Atoi(req.After) // 0 for the first page
	for i := after + 1; i <= min(after+10, b.n); i++ {
		page.Infos = append(page.Infos, sema.Info{Name: strconv.Itoa(i), Owner: fmt.Sprintf("Worker-%d.", i), Token: 1})
	}
	if after+10 < b.n {
		page.Next = strconv.Itoa(after + 10)
	}
	return page, nil
}

func TestListSearchIsBoundedAndResumes(t *testing.T) {
	t.Parallel()
	reads := 0
	h := &harness{t: t, handler: New(Config{Backend: func(*http.Request) Backend { return numberedLocks{fakeBackend{}, 250, &reads} }})}
	page := h.want(200, "GET", "/v1/list?search=worker-243.", "")
	if len(page.body["semaphores"].([]any)) != 0 || page.str("next") != "200" || reads != maxSearchPages {
		t.Fatalf("first page after %d reads: %s", reads, page.text)
	}
	page = h.want(200, "GET", "/v1/list?search=wORKER-243.&after=200", "")
	if len(page.body["semaphores"].([]any)) != 1 || page.str("next") != "" {
		t.Errorf("second page: %s", page.text)
	}
}

func TestListSearchMatchesNamesAndOwners(t *testing.T) {
	t.Parallel()
	var page pageJSON
	page.addMatches(sema.ListResult{
		Infos:        []sema.Info{{Name: "a/Bob"}, {Name: "held", Token: 1}, {Name: "other"}, {Name: "queued"}, {Name: "reserved"}},
		Holders:      map[string][]sema.Info{"held": {{Owner: "alice"}, {Owner: "bob"}}},
		Lines:        map[string][]sema.Ticket{"queued": {{Owner: "bob"}}},
		Reservations: map[string][]sema.Reservation{"reserved": {{Owner: "bob"}}},
	}, "bob")
	var got []string
	for _, s := range page.Semaphores {
		got = append(got, s.Name)
	}
	if want := []string{"a/Bob", "held", "queued", "reserved"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListSearchContinuesAfterFullPage(t *testing.T) {
	t.Parallel()
	var read sema.ListResult
	for i := range 101 {
		read.Infos = append(read.Infos, sema.Info{Name: fmt.Sprintf("job/%03d", i)})
	}
	var page pageJSON
	if page.addMatches(read, "job"); len(page.Semaphores) != 100 || page.Next != "job/099" {
		t.Errorf("got %d semaphores and next %q, want 100 and job/099", len(page.Semaphores), page.Next)
	}
}
