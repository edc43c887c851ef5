package testcluster

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"
)

// A waiter probes every 0.9 s, and must leave an isolated follower within 3 s.
func TestHTTPProbeDetectsIsolationBeforeALongElectionTimeout(t *testing.T) {
	t.Parallel()
	Run(t, Options{ElectionTimeout: 4 * time.Second}, func(t *testing.T, c *Cluster) {
		machine := c.Client()
		follower := c.Follower()
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return machine.net.Dial(ctx, addr) }}}
		hasLeader := func() bool {
			resp, err := client.Get("http://" + follower.ID() + ":" + grpcPort + "/v1/get?name=a&stale")
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("got %+v and error %v", resp, err)
			}
			defer resp.Body.Close()
			return resp.Header.Get("Sema-Leader") != "none"
		}
		for range 20 {
			if time.Sleep(900 * time.Millisecond); !hasLeader() {
				t.Fatal("a healthy follower reports no leader")
			}
		}
		c.Partition([]string{follower.ID()}, c.others(follower.ID()))
		if time.Sleep(2100 * time.Millisecond); hasLeader() {
			t.Error("an isolated follower still reports a leader")
		}
	})
}
