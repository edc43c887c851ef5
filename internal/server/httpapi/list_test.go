package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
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
	}, "bob", sema.MaxPageSize)
	var got []string
	for _, text := range page.Semaphores {
		var s struct{ Name string }
		testutil.Must(t, json.Unmarshal(text, &s))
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
	if page.addMatches(read, "job", 100); len(page.Semaphores) != 100 || page.Next != "job/099" {
		t.Errorf("got %d semaphores and next %q, want 100 and job/099", len(page.Semaphores), page.Next)
	}
}

// endlessLocks fills every page with locks of one owner, whose names have the given length.
type endlessLocks struct {
	Backend
	owner     string
	nameBytes int
}

func (b endlessLocks) List(_ context.Context, req sema.ListRequest) (page sema.ListResult, err error) {
	for i := range req.Limit {
		page.Next = fmt.Sprintf("%0*d", b.nameBytes, i)
		page.Infos = append(page.Infos, sema.Info{Name: page.Next, Owner: b.owner, Token: 1})
	}
	return page, nil
}

func TestListPageSize(t *testing.T) {
	t.Parallel()
	ordinary := endlessLocks{fakeBackend{}, "worker", 20}
	for name, c := range map[string]struct {
		locks       endlessLocks
		query       string
		fromUI      bool
		least, most int
	}{
		"program":          {ordinary, "", false, 1000, 1000},
		"web UI":           {ordinary, "", true, 100, 100},
		"search in the UI": {ordinary, "?search=work", true, 100, 100},
		"long texts":       {endlessLocks{fakeBackend{}, strings.Repeat(`"`, sema.MaxOwnerBytes), sema.MaxNameBytes}, "", false, 800, 999},
	} {
		req := httptest.NewRequest("GET", "http://127.0.0.1/v1/list"+c.query, nil)
		if c.fromUI {
			req.Header.Set("Sema-UI", "1")
		}
		w := httptest.NewRecorder()
		New(Config{Backend: func(*http.Request) Backend { return c.locks }}).ServeHTTP(w, req)
		var page struct {
			Semaphores []struct{ Name string }
			Next       string
		}
		testutil.Must(t, json.Unmarshal(w.Body.Bytes(), &page))
		n := len(page.Semaphores)
		if n < c.least || n > c.most || w.Body.Len() > 1<<20 {
			t.Fatalf("%s: %d semaphores in %d bytes, want %d to %d in 1 MiB", name, n, w.Body.Len(), c.least, c.most)
		}
		if last := page.Semaphores[n-1].Name; page.Next != last {
			t.Errorf("%s: the next page starts after %s, want %s", name, page.Next, last)
		}
	}
}
