package browsertest_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/semanode/sema/internal/server/webui"
)

var screens = flag.String("screens", "", "write pictures of the page to this `DIR`, to look at")

type object = map[string]any

// ago is a time relative to when the response is encoded.
type ago time.Duration

// MarshalText implements [encoding.TextMarshaler].
func (a ago) MarshalText() ([]byte, error) {
	return time.Now().Add(-time.Duration(a)).UTC().MarshalText()
}

// scene holds the canned responses of a fake server.
type scene struct {
	status     object
	semaphores []object
	limits     []object
	ended      []object
	history    object
	ranking    object
	deadlocks  []object
	query      string // of the URL to open
	denied     bool   // reject all API requests
	next       string
	height     int64  // of the screenshot, if more than one screen
	click      string // script to run before the screenshot

	// intercept, if set, gets each request first, and reports whether it has responded.
	intercept func(http.ResponseWriter, *http.Request) bool
}

func (s scene) serve(t *testing.T) string {
	mux := http.NewServeMux()
	mux.Handle("/", webui.Handler())
	respond := func(code int, body any) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(code)
			_ = json.NewEncoder(w).Encode(body)
		}
	}
	refusal := func(code, message string) object { return object{"error": object{"code": code, "message": message}} }
	mux.Handle("GET /v1/status", respond(200, s.status))
	mux.Handle("GET /v1/list", respond(200, object{"semaphores": s.semaphores, "next": s.next}))
	mux.HandleFunc("GET /v1/get", func(w http.ResponseWriter, r *http.Request) {
		found := object{"holders": []object{}}
		for _, semaphore := range s.semaphores {
			if semaphore["name"] == r.FormValue("name") {
				found = semaphore
			}
		}
		respond(200, found)(w, r)
	})
	mux.Handle("GET /v1/limits", respond(200, object{"limits": append([]object{}, s.limits...)}))
	mux.Handle("GET /v1/history", respond(200, s.history))
	mux.Handle("GET /v1/history/top", respond(200, s.ranking))
	mux.Handle("GET /v1/deadlocks", respond(200, object{"deadlocks": append([]object{}, s.deadlocks...)}))
	mux.Handle("POST /v1/force-release", respond(403, refusal("DENIED", "client alice may not force-release nightly-report")))
	mux.HandleFunc("GET /v1/watch", func(w http.ResponseWriter, r *http.Request) {
		text, _ := json.Marshal(object{"semaphores": s.semaphores, "ended": s.ended, "synced": true})
		fmt.Fprintf(w, "data: %s\n\n", text)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	if s.denied {
		mux = http.NewServeMux()
		mux.Handle("/", webui.Handler())
		mux.Handle("/v1/", respond(401, refusal("UNAUTHENTICATED", "the request has no access token")))
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.intercept == nil || !s.intercept(w, r) {
			mux.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.CloseClientConnections)
	return server.URL
}

// watchOf returns a scene's intercept function that sends events on the watch stream.
func watchOf(events <-chan object) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/watch" {
			return false
		}
		for {
			select {
			case event := <-events:
				text, _ := json.Marshal(event)
				fmt.Fprintf(w, "data: %s\n\n", text)
				w.(http.Flusher).Flush()
			case <-r.Context().Done():
				return true
			}
		}
	}
}

// incident returns a scene with a deadlock, and a history with gaps, a summary and every outcome.
func incident() scene {
	const m = time.Minute
	token := 4700
	record := func(name, owner string, granted, waited, held time.Duration, end string) object {
		token++
		return object{"parts": []object{{"name": name}}, "token": fmt.Sprint(token), "owner": owner,
			"grantedAt": ago(granted), "waited": waited.String(), "duration": held.String(), "end": end}
	}
	records := []object{
		record("billing/leader", "billing-1", 40*m, 25*m, 40*m, "held"),
		record("deploy", "ci-runner-17", 35*m, 0, 20*m, "revoked"),
		record("billing/leader", "billing-2", 80*m, 0, 40*m, "expired"),
		record("deploy", "ci-runner-3", 70*m, 0, 15*m, "forced"),
		record("jobs/nightly", "cron@db-7", 110*m, 0, 420*time.Millisecond, "released"),
		record("deploy", "ci-runner-9", 150*m, 10*m, 30*m, "maximum"),
		record("billing/leader", "billing-1", 160*m, 0, 55*m, "released"),
	}
	delete(records[6], "waited")
	coverage := object{"node": "n1", "rules": []string{"Records are deleted after 7 days."}, "gaps": []object{
		{"to": ago(170 * m), "reason": "retention"}, {"from": ago(100 * m), "to": ago(85 * m), "reason": "crash"}}}
	usage := func(name string, locks int, waited, held string) object {
		return object{"name": name, "locks": locks, "expired": 1, "waited": waited, "held": held}
	}
	summary := usage("rate/api", 48211, "3m2s", "41m")
	maps.Copy(summary, object{"from": ago(75 * m), "to": ago(10 * m), "firstToken": "5000", "lastToken": "99120",
		"owners": []string{"api-1", "api-2"}, "moreOwners": true})
	waiter := func(owner, holds, waitingFor string) object {
		return object{"owner": owner, "holds": []string{holds}, "waitingFor": waitingFor}
	}
	return scene{
		status: object{"nodes": []object{{"id": "n1", "grpcAddr": "10.0.0.1:7362", "leader": true}}},
		semaphores: []object{{"name": "billing/leader", "holding": 1, "waiting": 1,
			"holders": []object{{"owner": "billing-1", "holderToken": "4701", "timeout": "2m0s", "createdAt": ago(40 * m), "expiresAt": ago(-m)}},
			"line":    []object{{"position": 1, "owner": "billing-2", "since": ago(30 * m)}}}},
		history: object{"records": records, "summaries": []object{summary}, "coverage": coverage},
		ranking: object{"approximate": true, "coverage": coverage, "names": []object{
			usage("billing/leader", 3, "25m", "2h15m"), usage("deploy", 3, "10m", "1h5m"), summary}},
		deadlocks: []object{{"since": ago(m),
			"waiters": []object{waiter("job-a", "accounts", "orders"), waiter("job-b", "orders", "accounts")}}},
	}
}

// TestScreens takes screenshots of states that are hard to produce, for developers who change the UI.
func TestScreens(t *testing.T) {
	if *screens == "" {
		t.Skip("run it with -screens DIR")
	}
	node := func(id, state string, applied int) object {
		return object{"id": id, "grpcAddr": "10.0.0." + id[1:] + ":7362", "raftAddr": "10.0.0." + id[1:] + ":7373", "leader": state == "leader", "state": state,
			"term": 7, "commitIndex": 182734, "appliedIndex": applied}
	}
	healthy := object{"nodes": []object{node("n1", "follower", 182734), node("n2", "leader", 182734), node("n3", "follower", 182734)}}
	hold := func(name, owner string, since, left time.Duration, waiters ...string) object {
		line := []object{}
		for i, w := range waiters {
			line = append(line, object{"position": i + 1, "owner": w, "shared": i%2 == 1, "since": ago(len(waiters)-i) * ago(47*time.Second)})
		}
		return object{"name": name, "holding": 1, "waiting": len(waiters), "line": line,
			"holders": []object{{"owner": owner, "holderToken": "4711", "timeout": "1m0s", "createdAt": ago(since),
				"updatedAt": ago(time.Minute - left), "expiresAt": ago(-left), "expired": left < 0}}}
	}
	busy := []object{
		hold("backup/db-1", "host-a", 4*time.Minute, 52*time.Second),
		hold("backup/db-2", "host-b", 75*time.Minute, 31*time.Second, "host-c", "host-d"),
		hold("deploy", "ci-runner-17", 26*time.Hour, -3*time.Minute),
		hold("nightly-report", "cron@reports", 12*time.Second, 48*time.Second, "cron@reports-2", "alice", "bob"),
		{"name": "license/cad", "holding": 3, "permitsInUse": 3, "permitLimit": 3, "waiting": 1,
			"line": []object{{"position": 1, "owner": "ws-9", "permits": 3, "since": ago(9 * time.Minute)}}, "holders": []object{
				{"owner": "ws-1", "holderToken": "51", "timeout": "5m0s", "createdAt": ago(time.Hour), "expiresAt": ago(-4 * time.Minute), "permits": 3, "weight": 1, "slots": []int{0}},
				{"owner": "ws-4", "holderToken": "54", "timeout": "5m0s", "createdAt": ago(6 * time.Minute), "expiresAt": ago(time.Minute), "expired": true, "permits": 3, "weight": 1, "slots": []int{2}},
				{"owner": "ws-5", "holderToken": "55", "timeout": "5m0s", "createdAt": ago(time.Second), "expiresAt": ago(-4 * time.Minute), "permits": 3, "weight": 1, "slots": []int{1}},
			}},
	}
	ended := []object{
		{"name": "backup/db-7", "owner": "host-f", "holderToken": "12", "at": ago(2 * time.Hour)},
		{"name": "deploy", "owner": "ci-runner-3", "holderToken": "13", "forced": true, "at": ago(7 * time.Minute)},
	}
	many := []object{}
	for i := range 2500 {
		many = append(many, hold(fmt.Sprintf("job/%05d", i), fmt.Sprintf("worker-%d", i%40), time.Duration(i)*time.Second, time.Minute))
	}
	shards := slices.Concat(many[:200],
		cannedLocks(cannedHolder("crashed", -time.Minute), numbered("job/old-%d", 3)...),
		cannedLocks(cannedHolder("feed-worker-2xkqz:1", time.Minute), numbered("feeds/shards/a%d", 32)...),
		cannedLocks(cannedHolder("feed-worker-m7wdr:1", time.Minute), numbered("feeds/shards/b%d", 32)...))
	deploy := hold("env/prod", "ci-runner-17", 4*time.Minute, 52*time.Second)
	deploy["holders"].([]object)[0]["also"] = []object{{"name": "runners", "permits": 8}, {"name": "schema", "shared": true}}
	deploy["holders"].([]object)[0]["cutoff"] = object{"reason": "revoked", "at": ago(-time.Minute), "renewableFor": "1m0s"}
	deploy["waiting"] = 1
	deploy["line"] = []object{{"position": 1, "owner": "migration", "since": ago(time.Minute), "names": 2}}
	multi := []object{deploy, {"name": "db/main", "holders": []object{}, "holding": 0, "waiting": 0, "reserved": 1,
		"reservations": []object{{"owner": "migration", "since": ago(time.Minute), "waitingFor": "env/prod"}}}}
	withLimit := func(lock object, permits int) object {
		lock["limit"] = object{"permits": permits, "owner": "alice: incident 12", "since": ago(time.Hour)}
		return lock
	}
	limited := append(cannedLocks(cannedHolder("worker", time.Minute), numbered("shard/%d", 10)...),
		withLimit(hold("exports", "host-a", time.Minute, time.Minute, "host-b"), 1),
		withLimit(object{"name": "imports", "holders": []object{}, "holding": 0, "waiting": 0, "reserved": 1,
			"reservations": []object{{"owner": "alice: incident 12", "since": ago(time.Hour), "waitingFor": "(paused)"}}}, 0))
	withLimit(limited[0], 2)
	limited[11]["waiting"] = 1
	limited[11]["line"] = []object{{"position": 1, "owner": "migration", "since": ago(time.Minute), "names": 3,
		"also": []object{{"name": "schema", "shared": true}, {"name": "deploy"}}}}
	limited = append(limited, withLimit(hold("deploy", "ci-runner-17", time.Minute, time.Minute), 0))
	limits := func(query, click string) scene {
		const owner = "alice: incident 12"
		return scene{status: object{"nodes": healthy["nodes"], "limitedNames": 2, "pausedNames": 3}, semaphores: limited, query: query, click: click,
			height: 1500, limits: []object{cannedLimit("deploy", owner, 0), cannedLimit("exports", owner, 1),
				cannedLimit("imports", owner, 0), cannedLimit("shard/0", owner, 2), cannedLimit("shard/11", owner, 0)}}
	}
	long := strings.Repeat("a-very-long-name-without-any-blanks/", 7)
	gone := node("n3", "unreachable", 0)
	gone["error"] = "rpc error: code = Unavailable desc = connection error: dial tcp 10.0.0.3:7373: connect: connection refused"
	history := incident()
	contention := incident()
	history.query = "?view=history&since=3h"
	history.height = 1700
	history.deadlocks = nil
	contention.query = "?view=contention"
	heldAt := history
	heldAt.query = "?view=history&at=" + time.Now().Add(-35*time.Minute).UTC().Format("2006-01-02T15:04Z")
	crowded := timelineScene(crowdedLanes()...)
	crowded.height = 1900
	for name, s := range map[string]scene{
		"history":    history,
		"crowded":    crowded,
		"contention": contention,
		"deadlock":   incident(),
		"busy":       {status: healthy, semaphores: busy, ended: ended},
		"details":    {status: healthy, semaphores: busy, ended: ended, click: `document.querySelectorAll('.toggle').forEach((b) => b.click())`},
		"multi":      {status: healthy, semaphores: multi, click: `document.querySelectorAll('.toggle').forEach((b) => b.click())`},
		"key":        {status: healthy, semaphores: busy, query: "?sort=left", height: 1400, click: `document.querySelector('#key summary').click()`},
		"limits":     limits("", `document.querySelectorAll('.toggle').forEach((b) => b.click())`),
		"all-limits": limits("?view=limits", ""),
		"found":      limits("?search=ports", ""),
		"ask-paused": limits("?open=deploy", `document.querySelector('.details .danger').click()`),
		"held-at":    heldAt,
		"empty":      {status: healthy},
		"many":       {status: healthy, semaphores: many, query: "?prefix=job/", click: `document.getElementById('more').scrollIntoView()`},
		"groups":     {status: healthy, semaphores: append(shards, busy...), click: `document.querySelector('.group .toggle').click()`},
		"long": {status: object{"nodes": []object{node("n1", "leader", 182734)}}, ended: []object{{"name": long, "owner": long, "holderToken": "1", "forced": true, "at": ago(0)}},
			semaphores: []object{hold(long, long, time.Minute, time.Minute, long), hold("<b>bold</b>", "\u202eevil<img src=x onerror=alert(1)>", time.Minute, time.Minute), hold("short", "", 0, 0)},
			click:      `document.querySelectorAll('.toggle')[0].click()`},
		"no-leader":   {status: object{"nodes": []object{node("n1", "follower", 182734), node("n2", "candidate", 170000), gone}, "warnings": []string{"n1 and n2 have different access files: use the same file on every node"}}, semaphores: busy},
		"no-majority": {status: object{"nodes": []object{node("n1", "candidate", 182734), gone}}, semaphores: busy},
		"denied":      {denied: true},
		"ask":         {status: healthy, semaphores: busy, click: `document.querySelectorAll('.toggle')[1].click(); setTimeout(() => document.querySelector('.details .danger').click(), 300)`},
		"revoke":      {status: healthy, semaphores: busy, click: `document.querySelectorAll('.toggle')[1].click(); setTimeout(() => document.querySelector('.details .primary').click(), 300)`},
		"refused":     {status: healthy, semaphores: busy, click: `document.querySelectorAll('.toggle')[1].click(); setTimeout(() => { document.querySelector('.details .danger').click(); setTimeout(() => document.getElementById('release-confirm').click(), 550) }, 300)`},
	} {
		t.Run(name, func(t *testing.T) {
			url := s.serve(t) + s.query
			for size, width := range map[string]int64{"wide": 1200, "phone": 390} {
				for _, scheme := range []string{"light", "dark"} {
					p := open(t, url, chromedp.EmulateViewport(width, max(844, s.height)), colors(scheme))
					p.until(`document.getElementById('connection').textContent !== 'Connecting…'`)
					p.do(chromedp.Evaluate[chromedp.Void](s.click), chromedp.Sleep(time.Second))
					picture, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
					if err != nil {
						t.Fatal(err)
					}
					p.close()
					if err := os.WriteFile(filepath.Join(*screens, name+"-"+size+"-"+scheme+".png"), picture, 0o644); err != nil {
						t.Fatal(err)
					}
				}
			}
		})
	}
}

// colors makes the browser prefer light or dark.
func colors(scheme string) action {
	return func(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return none, err
	}
}
