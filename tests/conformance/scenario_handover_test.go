//go:build linux

package conformance

import (
	"errors"
	"testing"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// testHandover hands a lock from a client of each driver to a client of each driver.
func testHandover(t *testing.T, semanode string, drivers []driver.Config) {
	s := newScene(t, semanode, driver.Config{})
	var parties []*client
	err := s.try(func() {
		s.startCluster(scenario{})
		for _, config := range drivers {
			if d := s.startIfSupported(config, protocol.FeatureHandover); d != nil {
				c := s.newClientIn(d)
				t.Logf("%s is %s", c.id, config.Name)
				parties = append(parties, c)
			}
		}
		for _, sender := range parties {
			for _, receiver := range parties {
				s.handOver(sender, receiver)
			}
		}
		s.abandonDetached(parties)
		s.checkNoLeaks()
	})
	if err := errors.Join(err, s.checkHistory()); err != nil {
		t.Fatalf("%v\n\n%s", err, s.timeline())
	}
	if len(parties) == 0 {
		t.Skipf("not applicable: no driver has the feature %q (see README.md)", protocol.FeatureHandover)
	}
}

// handOver requires that the receiver can renew and release a detached lock, and that its token has no effect afterwards.
func (s *scene) handOver(sender, receiver *client) {
	grant := sender.detach(sender.id+"/"+receiver.id, longTTL)
	s.requireHolder(grant)
	detachedAt := s.lockState(grant.Name).Holders[0].RenewedAt

	receiver.useToken(protocol.OpTouchToken, grant, protocol.Released)
	s.requireHolder(grant)
	if renewedAt := s.lockState(grant.Name).Holders[0].RenewedAt; !renewedAt.After(detachedAt) {
		s.failf("%s did not renew %q", receiver.id, grant.Name)
	}

	receiver.useToken(protocol.OpReleaseToken, grant, protocol.Released)
	receiver.useToken(protocol.OpTouchToken, grant, protocol.Lost)
	successor := s.rival(grant.Name).awaitAcquired()
	receiver.useToken(protocol.OpTouchToken, grant, protocol.Lost)
	receiver.useToken(protocol.OpReleaseToken, grant, protocol.Lost)
	s.requireHolder(successor)
	successor.release()
}

// abandonDetached requires that a detached lock expires if no client renews it by its token.
func (s *scene) abandonDetached(parties []*client) {
	var grants []*acquisition
	for _, c := range parties {
		grants = append(grants, c.detach(c.id+"/abandoned", failoverTTL))
	}
	for _, grant := range grants {
		s.rival(grant.Name).release()
	}
}

// useToken renews or releases a detached lock by its token, and requires an outcome.
func (c *client) useToken(op protocol.Op, grant *acquisition, want protocol.Outcome) {
	s := c.scene
	cmd := protocol.Command{Op: op, ID: s.uniqueID(string(op)), Client: c.id, Name: grant.Name, Token: grant.token()}
	events := make(chan protocol.Event, 1)
	s.must(c.driver.Acquire(cmd, func(event protocol.Event) { events <- event }))
	if ended := s.awaitEvent(events, protocol.EventEnded); ended.Outcome != want {
		s.failf("%s of %q by %s ended as %q, want %q %s", op, grant.Name, c.id, ended.Outcome, want, ended.Error)
	}
}
