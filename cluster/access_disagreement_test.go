package cluster_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func TestHolderAndWaiterSurviveALeaderThatRejectsThem(t *testing.T) {
	identity := `identities: [{name: worker, tokens: ["` + worker.Hash().String() + `"]}]` + "\n"
	for name, changed := range map[string]string{
		"unknown token": "identities: [{name: other, certificate: {cn: [other]}}]\nrules: [{who: [other], names: [job], rights: [acquire]}]\n",
		"denied name":   identity + "rules: [{who: [worker], names: [other], rights: [acquire]}]\n",
	} {
		runSimulated(t, name, func(t *testing.T) {
			h := startHarness(t, 3, func(c *cluster.Config) {
				c.AccessFile = writeAccessFile(t, identity+"rules: [{who: [worker], names: [job], rights: [acquire]}]\n")
			})
			leader := h.leader()
			follower := h.follower()
			locks := make(chan *client.Lock, 3)
			request := func(owner string, endpoints ...string) {
				c := h.connect(client.Config{Endpoints: endpoints, Token: string(worker)})
				go func() {
					if lock, err := c.Lock(t.Context(), "job", client.LockOptions{Owner: owner, TTL: 6 * time.Second}); err == nil {
						locks <- lock
					}
				}()
				time.Sleep(time.Second)
			}
			request("holder", leader.GRPCAddr(), follower.GRPCAddr())
			request("first", leader.GRPCAddr(), follower.GRPCAddr())
			request("second", follower.GRPCAddr())

			testutil.Must(t, os.WriteFile(h.cfgs[leader.ID()].AccessFile, []byte(changed), 0o600))
			time.Sleep(25 * time.Second)
			for _, owner := range []string{"holder", "first", "second"} {
				lock := testutil.Receive(t, "the grant to "+owner, locks)
				if got := lock.Info().Owner; got != owner {
					t.Errorf("%s got the lock, want %s", got, owner)
				}
				testutil.Must(t, context.Cause(lock.Context()))
				testutil.Must(t, lock.Unlock(t.Context()))
			}
		})
	}
}
