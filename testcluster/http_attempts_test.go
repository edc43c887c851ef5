package testcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// httpResult is the part of a response that these tests check.
type httpResult struct {
	code  int
	Token string
	Error struct{ Code, Message string }
}

// postJSON posts a request from a client machine to a node, on a new connection.
func postJSON(ctx context.Context, from *Client, node, route, body string) (r httpResult, _ error) {
	conns := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return from.net.Dial(ctx, addr) }}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+node+":"+grpcPort+"/v1/"+route, strings.NewReader(body))
	if err != nil {
		return r, err
	}
	resp, err := conns.RoundTrip(req)
	if err != nil {
		return r, err
	}
	defer resp.Body.Close()
	r.code = resp.StatusCode
	err = json.NewDecoder(resp.Body).Decode(&r)
	return r, err
}

// httpPoster returns a function that posts a formatted body to a node, from a new client machine.
func httpPoster(t *testing.T, c *Cluster) func(n *cluster.Node, route, format string, args ...any) httpResult {
	machine := c.Client()
	return func(n *cluster.Node, route, format string, args ...any) httpResult {
		r, err := postJSON(context.Background(), machine, n.ID(), route, fmt.Sprintf(format, args...))
		if err != nil {
			t.Errorf("%s: %v", route, err)
		}
		return r
	}
}

// forEachAttemptKind runs test in a new cluster for each kind of attempt. attempt returns the fields of the nth one.
func forEachAttemptKind(t *testing.T, opts Options, test func(t *testing.T, c *Cluster, attempt func(n int) string)) {
	for kind, format := range map[string]string{
		"text":     `"attempt": "key %d"`,
		"numbered": `"client": "c", "attempt": "%d", "lowestOpen": 1`,
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			Run(t, opts, func(t *testing.T, c *Cluster) {
				test(t, c, func(n int) string { return fmt.Sprintf(format, n) })
			})
		})
	}
}

// The holder releases at each moment around the end of a wait. The waiter must hold the lock if and only if it got 200.
func TestHTTPResponseAtWaitTimeoutMatchesTheLock(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const latency, wait = 10 * time.Millisecond, 300 * time.Millisecond
	forEachAttemptKind(t, Options{MinLatency: latency, MaxLatency: latency}, func(t *testing.T, c *Cluster, attempt func(int) string) {
		post := httpPoster(t, c)
		leader := c.Leader()
		follower := c.Follower()
		var codes []int
		for permits := 1; permits <= 2; permits++ {
			for offset := -6 * latency; offset <= 6*latency; offset += testutil.Scale(3*latency/2, latency/2) {
				n := len(codes) + 1
				lock := fmt.Sprintf(`"name": "%d", "timeout": "1h", "permits": %d`, n, permits)
				var holder httpResult
				for range permits {
					holder = post(leader, "acquire", `{%s, "owner": "holder"}`, lock)
				}
				waiter := make(chan httpResult)
				go func() {
					waiter <- post(follower, "acquire", `{%s, "owner": "waiter", "wait": "%v", %s}`, lock, wait, attempt(n))
				}()
				time.Sleep(wait + offset)
				post(leader, "release", `{"name": "%d", "token": %q}`, n, holder.Token)
				codes = append(codes, (<-waiter).code)
			}
		}
		time.Sleep(10 * time.Second) // numbered attempts stay queued for 5 s
		for i, code := range codes {
			free := post(leader, "acquire", `{"name": "%d", "permits": %d}`, i+1, 1+2*i/len(codes)).code == http.StatusOK
			if want := map[bool]int{true: http.StatusConflict, false: http.StatusOK}[free]; code != want {
				t.Errorf("wait %d got status %d, but its permit is free: %v", i+1, code, free)
			}
		}
		if codes[0] != http.StatusOK || codes[len(codes)-1] != http.StatusConflict {
			t.Errorf("the releases do not span the end of the wait: %v", codes)
		}
	})
}

func TestHTTPCopiesOfAnAttemptGetTheSameDecision(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forEachAttemptKind(t, Options{}, func(t *testing.T, c *Cluster, attempt func(int) string) {
		post := httpPoster(t, c)
		check := func(n, want int) (r httpResult) {
			for _, id := range c.IDs() {
				if r = post(c.Node(id), "acquire", `{"name": "a", %s}`, attempt(n)); r.code != want {
					t.Errorf("attempt %d at %s: got %+v, want %d", n, id, r, want)
				}
			}
			return r
		}
		held := check(1, http.StatusOK)
		check(2, http.StatusConflict)
		post(c.Leader(), "release", `{"name": "a", "token": %q}`, held.Token)
		check(2, http.StatusConflict)
		check(1, http.StatusGone)
	})
}

func TestHTTPWaiterLeavesAnIsolatedNodeAndKeepsItsPosition(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for role, pick := range map[string]func(*Cluster) *cluster.Node{"leader": (*Cluster).Leader, "follower": (*Cluster).Follower} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			forEachAttemptKind(t, Options{}, func(t *testing.T, c *Cluster, attempt func(int) string) {
				post := httpPoster(t, c)
				isolated := pick(c)
				others := c.others(isolated.ID())
				healthy := c.Node(others[0])
				holder := post(healthy, "acquire", `{"name": "a", "timeout": "1h"}`)
				first := make(chan httpResult, 2)
				second := make(chan httpResult, 1)
				go func() {
					for _, n := range []*cluster.Node{isolated, healthy} {
						first <- post(n, "acquire", `{"name": "a", "wait": "1m", "timeout": "1h", %s}`, attempt(1))
					}
				}()
				time.Sleep(time.Second)
				go func() { second <- post(healthy, "acquire", `{"name": "a", "wait": "25s"}`) }()
				time.Sleep(time.Second)

				c.Partition([]string{isolated.ID()}, others)
				began := time.Now()
				// The next leader keeps the position for 10 s.
				if r := <-first; r.Error.Code != "OUTCOME_UNKNOWN" || time.Since(began) > 7*time.Second {
					t.Fatalf("at the isolated node: got %+v after %v, want OUTCOME_UNKNOWN", r, time.Since(began))
				}
				time.Sleep(12 * time.Second)
				post(healthy, "release", `{"name": "a", "token": %q}`, holder.Token)
				if first, second := <-first, <-second; first.code != http.StatusOK || second.code != http.StatusConflict {
					t.Errorf("the first waiter got %+v and the second %+v", first, second)
				}
				if r := post(isolated, "acquire", `{"name": "b", "wait": "20s", %s}`, attempt(2)); r.Error.Code != "NOT_LEADER" {
					t.Errorf("a new wait at the isolated node: got %+v, want NOT_LEADER", r)
				}
				c.Heal()
			})
		})
	}
}

func TestHTTPReleaseOfALostLockFailsWhenTheLeaderHangs(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		post := httpPoster(t, c)
		for _, route := range []string{"release", "force-release"} {
			leader := c.Leader().ID()
			follower := c.Follower()
			lost := post(follower, "acquire", `{"name": %q, "timeout": "200ms"}`, route)
			post(follower, "acquire", `{"name": %q, "timeout": "1h", "wait": "1m"}`, route)
			c.Pause(leader)
			r := post(follower, route, `{"name": %q, "token": %q}`, route, lost.Token)
			if r.Error.Code != "OUTCOME_UNKNOWN" && r.Error.Code != "NOT_HELD" {
				t.Errorf("%s: got %+v", route, r)
			}
			c.Resume(leader)
			time.Sleep(5 * time.Second)
		}
	})
}
