package compat_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"testing"
	"time"

	"github.com/semanode/sema/client"
)

// startForContract is like start, but also keeps the times that locks report from shifting during a contract suite.
//
// Cluster time stops during a leadership transfer, so reported times then lag behind the wall clock. The state machine
// corrects them once the lag exceeds 100 ms, which is more than the released suites tolerate. If the lag is just below
// that limit, scheduling jitter can trigger the correction at any time. Further transfers trigger it in advance.
func (via route) startForContract(t *testing.T, secure bool) string {
	t.Helper()
	const maxLag = 40 * time.Millisecond
	const maxRounds = 5 // on a slow disk, every transfer may leave a larger lag
	endpoint := via.start(t, secure)
	c := dialOperator(t, endpoint, secure)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for round := 0; ; round++ {
		lag := reportedTimeLag(ctx, t, c)
		t.Logf("reported times lag by %v in round %d", lag, round)
		if lag <= maxLag || round == maxRounds {
			return endpoint
		}
		for _, id := range []string{"follower", "leader"} {
			makeLeader(t, current.program(t), id, operatorFlags(endpoint, secure))
		}
	}
}

// reportedTimeLag estimates how far the times that locks report are behind the wall clock. The latency of a request
// hides a part of the lag, so it returns the largest of several samples.
func reportedTimeLag(ctx context.Context, t *testing.T, c *client.Client) (lag time.Duration) {
	t.Helper()
	for range 10 {
		sent := time.Now()
		info, err := c.Acquire(ctx, "clock", "probe", time.Minute)
		if err == nil {
			_, err = c.ReleaseToken(ctx, "clock", info.Token)
		}
		if err != nil {
			t.Fatal(err)
		}
		lag = max(lag, sent.Sub(info.CreatedAt))
	}
	return lag
}

// dialOperator returns a client for a cluster from [route.start].
func dialOperator(t *testing.T, endpoint string, secure bool) *client.Client {
	t.Helper()
	cfg := client.Config{Endpoints: []string{endpoint}, TryTimeout: 20 * time.Second} // the machine may be busy
	if secure {
		pem, err := os.ReadFile(recordedCA)
		if err != nil {
			t.Fatal(err)
		}
		cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "node.sema"}
		cfg.TLS.RootCAs.AppendCertsFromPEM(pem)
		cfg.TokenSource = client.TokenFile("testdata/operator.token")
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}
