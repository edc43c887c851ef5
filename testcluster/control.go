package testcluster

import (
	"context"
	"slices"
	"sync"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// Partition splits the network into groups of node or client machines. Machines in different groups
// cannot reach each other, but a machine that is in no group can still reach all others.
// Connections stay open, and data in flight arrives after Heal if they have not timed out.
// Partitions accumulate until Heal.
func (c *Cluster) Partition(groups ...[]string) {
	c.tb.Helper()
	c.checkNames(slices.Concat(groups...)...)
	c.cut(partitioned(groups...))
}

// Isolate cuts one machine off from all others, including clients.
func (c *Cluster) Isolate(name string) {
	c.tb.Helper()
	c.checkNames(name)
	c.cut(involving(name))
}

// Silence blocks everything that one machine sends to another. The other direction still works.
func (c *Cluster) Silence(from, to string) {
	c.tb.Helper()
	c.checkNames(from, to)
	c.cut(func(f, t string) bool { return f == from && t == to })
}

// Heal undoes Partition, Isolate and Silence.
func (c *Cluster) Heal() {
	c.mu.Lock()
	partitions := c.partitions
	c.partitions = nil
	c.mu.Unlock()
	for _, lift := range partitions {
		lift()
	}
}

// checkNames fails the test if a machine does not exist, because a misspelled name would silently have
// no effect.
func (c *Cluster) checkNames(names ...string) {
	c.tb.Helper()
	for _, name := range names {
		c.gate(name)
	}
}

func (c *Cluster) cut(match func(from, to string) bool) {
	lift := c.net.Impose(&memnet.Rule{Match: match, Block: true})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitions = append(c.partitions, lift)
}

// involving returns a filter that matches the messages from and to a machine.
func involving(name string) func(from, to string) bool {
	return func(from, to string) bool { return from == name || to == name }
}

// partitioned returns a filter that matches the messages between machines of different groups.
func partitioned(groups ...[]string) func(from, to string) bool {
	group := func(name string) int {
		return slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, name) })
	}
	return func(from, to string) bool {
		f := group(from)
		t := group(to)
		return f >= 0 && t >= 0 && f != t
	}
}

// Kill terminates a node as SIGKILL does. The node cannot clean up, and its machine resets its
// connections. Everything that it wrote is kept, whether synced or not.
func (c *Cluster) Kill(id string) {
	c.tb.Helper()
	c.machine(id).kill(false)
}

// CutPower terminates a node by powering off its machine. Other machines are not notified. With
// in-memory disks, unsynced data is lost.
func (c *Cluster) CutPower(id string) {
	c.tb.Helper()
	c.machine(id).kill(true)
}

// LoseDisk powers off a machine as CutPower does, and erases its disk. Start brings the node back
// as a new member. LoseDisk fails the test if half or more of the disks would be lost, because that
// could lose acknowledged data.
func (c *Cluster) LoseDisk(id string) {
	c.tb.Helper()
	m := c.machine(id)
	c.Eventually("every node has joined the cluster", c.checkBootstrapped)
	out := 0
	for _, other := range c.machines {
		if other != m && other.isLost() {
			out++
		}
	}
	if 2*(out+1) >= len(c.machines) {
		c.tb.Fatalf("%s cannot lose its disk: the remaining %d of %d nodes would not be a majority", id, len(c.machines)-out-1, len(c.machines))
	}
	if err := c.loseDisk(m); err != nil {
		c.tb.Fatalf("erasing the disk of %s: %v", id, err)
	}
}

// Stop shuts down a node gracefully. A leader transfers leadership first.
func (c *Cluster) Stop(id string) {
	c.tb.Helper()
	if err := c.machine(id).stop(); err != nil {
		c.tb.Errorf("stopping %s: %v", id, err)
	}
}

// Start restarts a node that was killed, was stopped or has exited, using the data on its disk.
// After LoseDisk, Start does what an operator would: it removes the node from the cluster, which
// requires a majority, starts it with an empty disk as a new member, and returns once it is a
// voter.
func (c *Cluster) Start(id string) *cluster.Node {
	c.tb.Helper()
	m := c.machine(id)
	if m.running() == nil {
		m.gate.Open() // a new process is not paused
	}
	if m.isLost() {
		c.replace(m)
		c.Eventually(id+" has rejoined as a new member", m.diskLossErr)
		return m.running()
	}
	if err := m.restart(context.Background()); err != nil {
		c.tb.Fatalf("starting: %v", err)
	}
	return m.running()
}

// Restart kills a node, as Kill does, and starts it again.
func (c *Cluster) Restart(id string) *cluster.Node {
	c.tb.Helper()
	c.Kill(id)
	return c.Start(id)
}

// Pause suspends the process of a node or client, as SIGSTOP does. Its connections stay open, but
// it does not respond. Its goroutines block when they next use the network, the disk, the clock or
// the log. Other machines cannot observe what they compute before that.
func (c *Cluster) Pause(name string) {
	c.tb.Helper()
	c.gate(name).Shut()
}

// Resume resumes a paused process.
func (c *Cluster) Resume(name string) {
	c.tb.Helper()
	c.gate(name).Open()
}

// forEachMachine calls do for all machines concurrently, and waits for the calls to return.
func (c *Cluster) forEachMachine(do func(*machine)) {
	var wg sync.WaitGroup
	for _, m := range c.machines {
		wg.Go(func() { do(m) })
	}
	wg.Wait()
}
