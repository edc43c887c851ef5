package cluster_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
)

// httpStatuses returns the status of a response followed by those of its batched calls, and its Sema-Leader header.
func (h *harness) httpStatuses(token access.Token, n *cluster.Node, method, path, body string) (statuses []int, leader string) {
	h.t.Helper()
	resp, err := h.httpRequest(h.t.Context(), token, n, method, path, body)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	var got struct{ Results []struct{ Status int } }
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
		h.t.Fatal(err)
	}
	statuses = []int{resp.StatusCode}
	for _, r := range got.Results {
		statuses = append(statuses, r.Status)
	}
	return statuses, resp.Header.Get("Sema-Leader")
}

func TestHTTPBatchAppliesPermissionsAndQuotasToEachCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		file := writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"], limits: {holds: 2}}
rules:
  - {who: [worker], names: ["jobs/"], rights: [acquire]}
`)
		h := startHarness(t, 3, func(c *cluster.Config) { c.AccessFile = file })
		leader := h.leader()
		follower := h.follower()
		time.Sleep(2 * time.Second) // the follower fetches the leader's address
		var calls []string
		for _, name := range []string{"jobs/1", "secret", "jobs/2", "jobs/3"} {
			calls = append(calls, fmt.Sprintf(`{"method": "acquire", "request": {"name": %q}}`, name))
		}
		body := `{"calls": [` + strings.Join(calls, ",") + `]}` + strings.Repeat(" ", 100<<10)

		if got, hint := h.httpStatuses("", follower, "POST", "/v1/batch", body); got[0] != 401 || hint != "" {
			t.Errorf("without a token: got %v and the leader %q", got, hint)
		}
		got, hint := h.httpStatuses(worker, follower, "POST", "/v1/batch", body)
		if slices.Sort(got); !slices.Equal(got, []int{200, 200, 200, 403, 429}) || hint != leader.GRPCAddr() {
			t.Errorf("with a token: got %v and the leader %q", got, hint)
		}
		if got, hint := h.httpStatuses(worker, leader, "GET", "/v1/get?name=jobs/1&stale", ""); got[0] != 403 || hint != "self" {
			t.Errorf("without the read permission: got %v and the leader %q", got, hint)
		}
	})
}

func TestHTTPBatchHasAnIdempotencyKeyAndAResultForEachCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(*cluster.Config) {})
		type result struct {
			Status int
			Body   struct{ Name, Token string }
		}
		// acquire acquires lock i with the i-th letter as its key. The weight makes the node stream eight grants.
		acquire := func(n *cluster.Node, keys string) []result {
			var calls []string
			for i, key := range keys {
				calls = append(calls, fmt.Sprintf(`{"method": "acquire", "request":
					{"name": "%d", "owner": "me", "attempt": "%c", "permits": 10000, "weight": 10000}}`, i, key))
			}
			resp, err := h.httpRequest(t.Context(), "", n, "POST", "/v1/batch", `{"calls": [`+strings.Join(calls, ",")+`]}`)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			var got struct{ Results []result }
			if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || len(got.Results) != len(keys) {
				t.Fatalf("got %+v and error %v, want %d results", got, err, len(keys))
			}
			return got.Results
		}
		want := acquire(h.leader(), "abcdefgh")
		for i, r := range want {
			if r.Status != 200 || r.Body.Name != fmt.Sprint(i) || r.Body.Token == "" {
				t.Fatalf("result %d is %+v", i, r)
			}
		}
		want[2].Status = 409
		want[2].Body.Token = ""
		if got := acquire(h.follower(), "abXdefgh"); !slices.Equal(got, want) {
			t.Errorf("a retry with one new key got %+v, want %+v", got, want)
		}
	})
}
