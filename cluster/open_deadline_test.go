package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/host"
)

func TestOpenHonorsContextOnStalledDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		stop := errors.New("canceled by the test")
		ctx, cancel := context.WithCancelCause(context.Background())
		time.AfterFunc(time.Hour, func() { cancel(stop) })
		began := time.Now()
		_, err := cluster.Open(ctx, cluster.Config{ID: "n1", RaftAddr: "127.0.0.1:0", Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:1"}},
			Host: host.Host{OpenDisk: func() (host.Disk, error) { <-unblock; return nil, errors.New("too late") }}})
		if !errors.Is(err, stop) || !strings.Contains(err.Error(), "disk is not responding") {
			t.Errorf("got %v, want the context's cause and a hint about the disk", err)
		}
		if took := time.Since(began); took > time.Hour+5*time.Second {
			t.Errorf("Open returned after %v, want within 5s of the cancellation", took)
		}
	})
}
