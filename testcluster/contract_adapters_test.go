package testcluster

import (
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/session"
	"github.com/semanode/sema/internal/testutil/adaptertest"
)

// The contract holds over every protocol. The calls go to a follower, so they are also forwarded.
func TestContractOfEveryAdapter(t *testing.T) {
	t.Parallel()
	for name, connect := range adaptertest.Adapters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			TestService(t, func(t *testing.T, check Check) {
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					target := adaptertest.Target{Addr: endpoints([]string{c.Follower().ID()})[0], Dial: c.Client().net.Dial}
					check(t, func() sema.Service {
						return struct{ sema.Service }{session.New(connect(t, target), sema.ClientID{})} // without the optional interfaces
					})
				})
			})
		})
	}
}
