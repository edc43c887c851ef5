package testcluster

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"
)

// The limits are those of the header Sema-Leader in docs/internals/client-policy.md. The silence counts from the
// follower's last poll of the leader, so the partition begins at several points between two polls.
func TestHTTPProbeDetectsIsolationBeforeALongElectionTimeout(t *testing.T) {
	t.Parallel()
	const (
		pollPeriod     = 200 * time.Millisecond
		toleratedStall = 2 * time.Second
		detectionLimit = 2250 * time.Millisecond
	)
	for offset := time.Duration(0); offset < pollPeriod; offset += pollPeriod / 5 {
		t.Run(offset.String(), func(t *testing.T) {
			Run(t, Options{ElectionTimeout: 4 * time.Second}, func(t *testing.T, c *Cluster) {
				machine := c.Client()
				follower := c.Follower().ID()
				for range 20 {
					time.Sleep(900 * time.Millisecond)
					if !probeFindsLeader(t, machine, follower) {
						t.Fatal("a healthy follower reports no leader")
					}
				}

				time.Sleep(offset)
				c.Partition([]string{follower}, c.others(follower))
				isolated := time.Now()
				time.Sleep(toleratedStall)
				if !probeFindsLeader(t, machine, follower) {
					t.Errorf("an isolated follower reports no leader after only %v", toleratedStall)
				}
				time.Sleep(detectionLimit - time.Since(isolated))
				if probeFindsLeader(t, machine, follower) {
					t.Errorf("an isolated follower still reports a leader after %v", detectionLimit)
				}
			})
		})
	}
}

// probeFindsLeader probes a node as a waiter does over HTTP, and reports whether that node has a leader.
func probeFindsLeader(t *testing.T, from *Client, node string) bool {
	t.Helper()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return from.net.Dial(ctx, addr) }
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	resp, err := client.Get("http://" + node + ":" + grpcPort + "/v1/get?name=a&stale")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("the probe got status %d, want 200", resp.StatusCode)
	}
	return resp.Header.Get("Sema-Leader") != "none"
}
