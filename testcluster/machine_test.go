package testcluster

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"
)

// If only the process died, the machine refuses connections immediately. A machine that is isolated or
// has no power does not respond.
func TestDialingADeadMachine(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(c *Cluster)
		want error
	}{
		{"running", func(*Cluster) {}, nil},
		{"killed", func(c *Cluster) { c.Kill("n1") }, syscall.ECONNREFUSED},
		{"stopped", func(c *Cluster) { c.Stop("n1") }, syscall.ECONNREFUSED},
		{"without power", func(c *Cluster) { c.CutPower("n1") }, context.DeadlineExceeded},
		{"isolated", func(c *Cluster) { c.Isolate("n1") }, context.DeadlineExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			Run(t, Options{}, func(t *testing.T, cl *Cluster) {
				client := cl.Client()
				c.end(cl)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				conn, err := client.net.Dial(ctx, "n1:"+grpcPort)
				if !errors.Is(err, c.want) {
					t.Errorf("Dial: error %v, want %v", err, c.want)
				}
				if err == nil {
					_ = conn.Close()
				}
			})
		})
	}
}
