package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
)

// A machine whose disk was lost is replaced as an operator would do it: its node is removed from the cluster, and
// started on the empty disk as a new member. Until that one has a vote, the machine counts as lost.

// diskLoss is the part of a machine that has to do with the loss of its disk. The machine's mutex guards it.
type diskLoss struct {
	lost         bool  // from the loss of the disk until the node has a vote again
	losses       int   // how often the disk was lost
	operatorBusy bool  // runOperator is running for this machine
	shouldRun    bool  // false after the node was killed or stopped: the operator does not start it then
	replacements int64 // how often the node came back as a new member with a vote
	lastErr      error // of the operator's latest try
	finalErr     error // for which the operator gave up
}

// errNotTried is the lastErr before the operator's first try.
var errNotTried = errors.New("the node has not been replaced yet")

// The operator tries again after retryPeriod; each try takes operatorTimeout at most.
const (
	retryPeriod     = 500 * time.Millisecond
	operatorTimeout = 10 * time.Second
)

// memberFaults are those that change the membership.
func memberFaults() []Fault {
	return []Fault{
		{
			Name: "disk-lost", About: "a machine loses its disk; an operator removes the node and restarts it empty, as a new member",
			MinFor: 500 * time.Millisecond, MaxFor: 90 * time.Second,
			Applies: func(c *Cluster, on string) bool { return spared(c, on) && c.checkFounded() == nil },
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
				m := c.machine(on)
				before := m.replacementCount()
				err := c.loseDisk(m)
				c.replace(m)
				return Injury{
					Undo:  func() error { return errors.Join(err, c.revive(m)) },
					Proof: did("rejoined as a new member:", func() int64 { return m.replacementCount() - before }),
				}
			},
		},
	}
}

// loseDisk kills the node of a machine and empties the disk.
func (c *Cluster) loseDisk(m *machine) error {
	m.mu.Lock()
	m.lost, m.lastErr, m.finalErr = true, nil, nil
	m.losses++
	m.joinAddrs = nil
	for _, id := range c.others(m.id) {
		m.joinAddrs = append(m.joinAddrs, id+":"+raftPort)
	}
	m.mu.Unlock()
	m.kill(true)
	if c.opts.OnDisk {
		return os.RemoveAll(m.cfg.DataDir)
	}
	m.disk.Wipe()
	return nil
}

// replace starts an operator that brings back a machine whose disk was lost. It does not wait for that: the
// operator needs a majority, which other faults may have taken away.
func (c *Cluster) replace(m *machine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shouldRun = true
	if m.lost && !m.operatorBusy && m.finalErr == nil && c.operatorCtx.Err() == nil {
		m.operatorBusy = true
		c.operators.Go(func() { c.runOperator(m) })
	}
}

// runOperator replaces the node of a machine until that has a vote again.
func (c *Cluster) runOperator(m *machine) {
	for {
		losses := m.diskLosses()
		err := c.replaceNode(m, losses)
		m.mu.Lock()
		if m.losses != losses && c.operatorCtx.Err() == nil {
			m.mu.Unlock()
			continue // the new disk was lost too
		}
		m.operatorBusy = false
		if m.finalErr = err; err == nil {
			m.lost = false
			m.replacements++
		}
		m.mu.Unlock()
		return
	}
}

// replaceNode removes the node of a machine, starts it as a new member, and waits until that has a vote or has
// lost its disk again.
func (c *Cluster) replaceNode(m *machine, losses int) error {
	if err := c.removeNode(m); err != nil {
		return err
	}
	for m.diskLosses() == losses {
		var trouble error
		if m.running() == nil && m.isWanted() {
			if err := m.cause(); errors.Is(err, sema.ErrMembership) {
				return fmt.Errorf("node %s was removed and restarted with an empty disk, but could not rejoin: %w", m.id, err)
			}
			trouble = m.restart(c.operatorCtx) // an error is no reason to give up: other faults may be the cause
		}
		if trouble == nil {
			trouble = c.checkVote(m)
		}
		if trouble == nil {
			return nil
		}
		if err := c.waitToRetry(m, trouble); err != nil {
			return err
		}
	}
	return nil
}

// removeNode removes a dead node from the cluster, and tries until that succeeds.
func (c *Cluster) removeNode(m *machine) error {
	operator, err := c.operator()
	if err != nil {
		return err
	}
	for {
		ctx, cancel := context.WithTimeout(c.operatorCtx, operatorTimeout)
		err := operator.RemoveNode(ctx, m.id, false)
		cancel()
		if err == nil || errors.Is(err, sema.ErrNotFound) {
			return nil
		}
		if err := c.waitToRetry(m, err); err != nil {
			return err
		}
	}
}

// waitToRetry records why a try failed, and waits before the next one. It returns an error when the cluster is
// closed.
func (c *Cluster) waitToRetry(m *machine, trouble error) error {
	m.mu.Lock()
	m.lastErr = trouble
	m.mu.Unlock()
	select {
	case <-time.After(retryPeriod):
		return nil
	case <-c.operatorCtx.Done():
		return c.operatorCtx.Err()
	}
}

// checkVote returns nil if the node of a machine has a vote, and that is committed. To be sure of that it reads
// through the log after it has looked at the membership.
func (c *Cluster) checkVote(m *machine) error {
	leader := c.leading()
	if leader == nil || m.running() == nil {
		return fmt.Errorf("%s is not running, or there is no leader", m.id)
	}
	ctx, cancel := context.WithTimeout(c.operatorCtx, operatorTimeout)
	defer cancel()
	term := nodeStatus(leader).Term
	st, err := leader.Backend().Status(ctx, transport.StatusRequest{})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(st.Nodes, func(n transport.NodeStatus) bool { return n.ID == m.id && n.Voter }) {
		return fmt.Errorf("%s is not a voter yet", m.id)
	}
	if _, err := leader.Get(ctx, "nothing"); err != nil && !errors.Is(err, sema.ErrNotFound) {
		return err
	}
	if nodeStatus(leader).Term != term {
		return errors.New("the leader changed")
	}
	return nil
}

// checkFounded returns an error as long as any running node has not entered the cluster. If a founding member lost
// its disk before that, the cluster could not be founded any more.
func (c *Cluster) checkFounded() error {
	for _, m := range c.machines {
		if n := m.running(); n != nil && !m.isLost() && !n.Identify(transport.Introduction{}).Founded {
			return fmt.Errorf("%s has not joined the cluster yet", m.id)
		}
	}
	return nil
}

// operator returns the client with which the cluster is administrated. No fault strikes its machine.
func (c *Cluster) operator() (*Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.operatorClient != nil {
		return c.operatorClient, nil
	}
	cl, err := c.newClient("operator", c.opts.Seed, endpoints(c.IDs()))
	if err == nil {
		c.operatorClient = cl
	}
	return cl, err
}

// diskLossErr returns why a machine is lost, nil if it is not.
func (m *machine) diskLossErr() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !m.lost:
		return nil
	case m.finalErr != nil:
		return fmt.Errorf("%s lost its disk and did not rejoin: %w", m.id, m.finalErr)
	}
	return fmt.Errorf("%s lost its disk and has not become a voter again: %w", m.id, cmp.Or(m.lastErr, errNotTried))
}

func (m *machine) isLost() bool { return m.diskLossErr() != nil }

func (m *machine) isWanted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shouldRun
}

// diskLosses returns how often the machine has lost its disk.
func (m *machine) diskLosses() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.losses
}

// replacementCount returns how often its node has come back as a new member.
func (m *machine) replacementCount() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.replacements
}
