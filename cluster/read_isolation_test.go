package cluster_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// exemptFields are the JSON fields that may depend on the locks of other identities. docs/operating/access.md lists them.
var exemptFields = []string{
	"token", "fence", "next", // fencing tokens, and the page tokens that contain them
	"gaps",
	"commitIndex", "appliedIndex", "room", // the cluster's totals
}

// randomFields differ between any two clusters.
var randomFields = []string{"clusterId", "member", "term"}

// without returns a decoded JSON value without the given fields, at any depth.
func without(value any, fields []string) any {
	switch value := value.(type) {
	case map[string]any:
		kept := map[string]any{}
		for name, field := range value {
			if !slices.Contains(fields, name) {
				kept[name] = without(field, fields)
			}
		}
		return kept
	case []any:
		kept := []any{}
		for _, element := range value {
			kept = append(kept, without(element, fields))
		}
		return kept
	}
	return value
}

// A tenantRun is the life of a cluster in which the identity reader may use only the names that start with team/billing/.
type tenantRun struct {
	*harness
	operator  *client.Client
	responses []tenantResponse // all that reader has received
	history   sema.History     // at the end, as reader sees it
}

type tenantResponse struct {
	request string
	status  int
	body    any // without exemptFields and randomFields
}

// awaitTurn advances virtual time to the next multiple of a period that exceeds the duration of any step. A step
// therefore has the same time with and without foreign locks.
func (r *tenantRun) awaitTurn() {
	const period = 4 * time.Second
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period)))
}

// request sends a request as reader, and records the response. For a watch, that is the first state.
func (r *tenantRun) request(method, path, body string) (response map[string]any) {
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	resp, err := r.httpRequest(ctx, reader, r.leader(), method, path, body)
	testutil.Must(r.t, err)
	defer resp.Body.Close()
	line, err := bufio.NewReader(resp.Body).ReadBytes('\n')
	testutil.Must(r.t, err)
	testutil.Must(r.t, json.Unmarshal(bytes.TrimPrefix(line, []byte("data: ")), &response))
	if resp.StatusCode == http.StatusBadRequest {
		r.t.Fatalf("%s %s: %s", path, body, line)
	}
	path, _, _ = strings.Cut(path, "&pageToken=")
	r.responses = append(r.responses, tenantResponse{path, resp.StatusCode, without(response, slices.Concat(exemptFields, randomFields))})
	return response
}

// ownStep acquires and perhaps releases a lock as reader, or limits one of its names.
func (r *tenantRun) ownStep(random *rand.Rand) {
	name := fmt.Sprint("team/billing/", random.IntN(6))
	if r.awaitTurn(); random.IntN(6) == 0 {
		r.limit(name, 1)
		return
	}
	got := r.request("POST", "/v1/acquire", fmt.Sprintf(`{"name": %q, "owner": "billing", "ttl": "1h", "permits": %d}`, name, 1+random.IntN(2)))
	if got["status"] == "ACQUIRED" && random.IntN(3) > 0 {
		if random.IntN(2) == 0 { // only short locks are summarized
			r.awaitTurn()
		}
		r.request("POST", "/v1/release", fmt.Sprintf(`{"name": %q, "token": %q}`, name, got["token"]))
	}
}

// foreignStep adds locks that reader may not read. The second step has so many that they are summarized.
func (r *tenantRun) foreignStep(random *rand.Rand, step int) {
	name := fmt.Sprint([]string{"team/", "team/billing", "team/shop/", "other-"}[random.IntN(4)], step)
	switch random.IntN(3) {
	case 0:
		r.limit(name, 0)
	case 1:
		acquire(r.t, r.operator, name, "foreign", time.Hour)
		go func() { _, _ = r.operator.AcquireWait(r.t.Context(), name, "foreign waiter", time.Hour, nil) }()
	case 2:
		acquire(r.t, r.operator, name, "foreign", time.Second)
	}
	if step == 1 {
		// The first pattern is summarized under team/. The second has so many prefixes that any new name is summarized.
		r.flood([]func(int) string{
			func(i int) string { return fmt.Sprint("team/", i, "/job") },
			func(i int) string { return fmt.Sprintf("%c%c%c/job", 'a'+i%26, 'a'+i/26%26, 'a'+i/676) },
		}[random.IntN(2)])
	}
}

func (r *tenantRun) flood(name func(int) string) {
	for i := range 1100 {
		acquire(r.t, r.operator, name(i), "foreign", time.Minute)
		testutil.Must(r.t, r.operator.Release(r.t.Context(), name(i)))
	}
}

func (r *tenantRun) limit(name string, permits int) {
	_, err := r.operator.SetLimit(r.t.Context(), name, "operator", permits)
	testutil.Must(r.t, err)
}

// readAll makes every kind of read as reader.
func (r *tenantRun) readAll() {
	r.awaitTurn()
	var err error
	r.history, err = r.clientAs(reader).History(r.t.Context(), sema.HistoryQuery{})
	testutil.Must(r.t, err)
	for _, path := range []string{
		"get?name=team/billing/1&line=10", "get?name=team/1", "list", "list?prefix=team/&line=10", "list?search=foreign", "limits", "deadlocks",
		"status", "watch", "history", "history?prefix=team/billing/unused&exact=true", "history?owner=foreign",
		"history/top", "history/top?by=held&prefix=team/",
	} {
		r.request("GET", "/v1/"+path, "")
	}
	for next := any(""); next != nil; {
		next = r.request("GET", fmt.Sprint("/v1/history?pageSize=2&pageToken=", next), "")["next"]
	}
}

func startTenantRun(t *testing.T) *tenantRun {
	file := writeAccessFile(t, "identities: [{name: reader, tokens: ["+reader.Hash().String()+"]}]\n"+
		"rules: [{who: [reader], names: [team/billing/], rights: [read, acquire]}]\n")
	instant := simulatedLoopback{memnet.New(memnet.Latency{}, 0).Host("127.0.0.1", new(gate.Gate))} // so that all times repeat
	h := newHarness(t, 1, func(c *cluster.Config) {
		c.AccessFile = file
		c.Host.Network = instant
	})
	h.network = instant
	h.disks["n1"].SetLatency(0, 0)
	h.startAll()
	return &tenantRun{harness: h, operator: localClient(t, h.leader())}
}

// runTenant runs the steps that a seed selects.
func runTenant(t *testing.T, seed uint64, withForeignLocks bool) (r *tenantRun) {
	inVirtualTime(t, func(t *testing.T) {
		r = startTenantRun(t)
		own, foreign := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
		for step := range 12 {
			if r.awaitTurn(); withForeignLocks {
				r.foreignStep(foreign, step)
			}
			r.ownStep(own)
		}
		r.readAll()
	})
	return r
}

func TestForeignLocksChangeNoResponseToARestrictedIdentity(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for seed := range testutil.Scale[uint64](4, 100) {
		alone, shared := runTenant(t, seed, false), runTenant(t, seed, true)
		gaps := shared.history.Coverage.Gaps
		if len(gaps) != 1 || gaps[0].Reason != "summarized" || len(shared.history.Summaries) > 0 {
			t.Fatalf("seed %d: got the gaps %+v and the summaries %+v, want only a gap", seed, gaps, shared.history.Summaries)
		}
		// The only other effect of foreign locks is that reader's own records can disappear into that gap.
		missing := missingRecords(t, alone.history.Records, shared.history.Records)
		for _, record := range missing {
			if end := record.GrantedAt.Add(record.Duration); end.Before(gaps[0].From) || end.After(gaps[0].To) {
				t.Errorf("seed %d: %+v is missing outside of the gap %+v", seed, record, gaps[0])
			}
		}
		isIncomplete := func(r tenantResponse) bool { return len(missing) > 0 && strings.HasPrefix(r.request, "/v1/history") }
		want, got := slices.DeleteFunc(alone.responses, isIncomplete), slices.DeleteFunc(shared.responses, isIncomplete)
		for i := range min(len(got), len(want)) {
			if !reflect.DeepEqual(got[i], want[i]) {
				t.Errorf("seed %d: foreign locks changed\n%+v to\n%+v", seed, want[i], got[i])
			}
		}
		if len(got) != len(want) {
			t.Errorf("seed %d: got %d responses, want %d", seed, len(got), len(want))
		}
	}
}

// missingRecords returns the records of all that some lacks, apart from their tokens. some must have no others.
func missingRecords(t *testing.T, all, some []sema.HistoryRecord) []sema.HistoryRecord {
	missing := slices.Clone(all)
	for _, record := range some {
		at := slices.IndexFunc(missing, func(other sema.HistoryRecord) bool {
			other.Token = record.Token
			return reflect.DeepEqual(other, record)
		})
		if at < 0 {
			t.Fatalf("foreign locks added or changed the record %+v", record)
		}
		missing = slices.Delete(missing, at, at+1)
	}
	return missing
}

// A query for a part of a summary's prefix returns the summary if the caller may read all of it.
func TestOnlyPermissionsHideASummary(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithAccessControl(t, 3, nil)
		r := &tenantRun{harness: h, operator: localClient(t, h.leader())}
		r.flood(func(i int) string { return fmt.Sprint("a/", i) })
		for _, node := range []*cluster.Node{h.leader(), h.follower()} {
			got, err := h.clientAt(node, reader, false).History(testContext(t), sema.HistoryQuery{Prefix: "a/1099", Exact: true})
			if err != nil || len(got.Summaries) == 0 || len(got.Coverage.Gaps) > 0 {
				t.Errorf("got %+v, %v; want the summary of a/", got, err)
			}
		}
	})
}
