//go:build linux

package conformance

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// probation is the time after which no client gives up a campaign because its credentials are rejected.
const probation = 15 * time.Second

var (
	lossWarning  = regexp.MustCompile(`(?i)\blost\b`)
	retryWarning = regexp.MustCompile(`\bretrying\b`)
)

// leaderMissesLoss: a client logs the loss of a term when it happens, although the leader's function does not return. It
// does not log the loss again when the function returns.
func leaderMissesLoss(s *scene) {
	c := s.startLoneCandidate("", protocol.BlockIgnoring)
	token := c.await(protocol.EventAcquired).Token
	s.must(s.cluster.Observer().ForceRelease(s.ctx, job, token))
	c.awaitWarning(lossWarning)

	rival := s.rival(job).awaitAcquired() // prevents another term, which a busy machine could end too
	s.must(c.driver.Send(protocol.Command{Op: protocol.OpRelease, ID: c.id}))
	c.await(protocol.EventEnded)
	c.awaitQueued()
	if warnings := c.warnings(lossWarning); len(warnings) != 1 {
		s.failf("the loss was logged %d times, want once: %q", len(warnings), warnings)
	}
	c.terminate()
	rival.release()
}

// standbyRejectedToken: a candidate that has never led continues to campaign if its access token is rejected for a while, as
// happens during a rotation.
func standbyRejectedToken(s *scene) {
	node := s.cluster.Target()
	rival := s.rival(job).awaitAcquired()
	c := s.startLoneCandidate(tokenRejectedByAll, "")
	c.awaitQueued()
	s.sleep(probation)

	s.must(node.RejectTokens(s.ctx, tokenRejectedByAll))
	c.awaitWarning(retryWarning)
	s.must(node.AcceptToken(s.ctx, tokenRejectedByAll))
	rival.release()
	c.await(protocol.EventAcquired)
	c.terminate()
	s.rival(job).release() // reclaims the lock if it was left to expire
}

// loneCandidate is a driver process with one campaign, whose client logs its warnings.
type loneCandidate struct {
	*scene
	id     string
	driver *driver.Driver
	events chan protocol.Event
}

func (s *scene) startLoneCandidate(accessToken string, block protocol.Block) *loneCandidate {
	const maxEvents = 100
	c := &loneCandidate{s, s.uniqueID("candidate"), s.startObservedDriver(), make(chan protocol.Event, maxEvents)}
	open := protocol.Command{Endpoints: s.cluster.Endpoints(), AccessToken: accessToken, Logger: true}
	cmd := protocol.Command{
		Op:       protocol.OpCampaign,
		ID:       c.id,
		Client:   s.openWith(c.driver, open).id,
		Name:     job,
		Owner:    c.id,
		TTL:      protocol.ToMicros(electionTTL),
		WindDown: protocol.ToMicros(electionWindDown),
		Block:    block,
	}
	s.must(c.driver.Acquire(cmd, func(event protocol.Event) {
		select {
		case c.events <- event:
		default:
			s.fail(fmt.Errorf("%s has sent too many events", c.id))
		}
	}))
	return c
}

// await returns the campaign's next event, which must have the given type.
func (c *loneCandidate) await(want protocol.EventType) protocol.Event {
	return c.awaitEvent(c.events, want)
}

func (c *loneCandidate) awaitQueued() {
	c.awaitLock(job, c.id+" in the queue", func(l nodes.Lock) bool {
		return slices.Contains(l.Queue, nodes.Waiter{Owner: c.id})
	})
}

func (c *loneCandidate) terminate() { c.must(c.driver.Terminate(c.ctx)) }

// warnings returns the lines of the log that name the election and match a pattern.
func (c *loneCandidate) warnings(pattern *regexp.Regexp) (lines []string) {
	log, err := c.driver.Log()
	c.must(err)
	for line := range strings.Lines(log) {
		if strings.Contains(line, job) && pattern.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return lines
}

func (c *loneCandidate) awaitWarning(pattern *regexp.Regexp) {
	c.eventually(func(context.Context) error {
		if len(c.warnings(pattern)) == 0 {
			return fmt.Errorf("%s has logged no warning that matches %q", c.id, pattern)
		}
		return nil
	})
}
