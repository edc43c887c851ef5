package redis

import (
	"runtime"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
)

// maxScripts limits the scripts that are compiled or run at once, and with that their total memory.
// A script does not count while its job waits for the cluster.
const maxScripts = 16

// scriptSlots is a pair of FIFO semaphores. When the gateway lacks CPU, thousands of connections wait here. A holder's
// script waits only for running, and any other first passes admitted. So an extension or release waits behind only a
// few acquires, and acquires do not starve.
type scriptSlots struct{ admitted, running chan struct{} }

func newScriptSlots() scriptSlots {
	n := min(2*runtime.GOMAXPROCS(0), maxScripts)
	return scriptSlots{make(chan struct{}, n), make(chan struct{}, n)}
}

// admission is the state of a connection's current batch, which waits for admission only once.
type admission struct {
	granted  bool
	deadline time.Time // zero until the batch has to wait
}

// withScriptSlot calls fn once fewer than the maximum number of scripts are running. holder, if not nil,
// reports whether the script belongs to the holder of a lock.
func (c *conn) withScriptSlot(holder func() bool, fn func() resp.Value) resp.Value {
	slots := c.server.scriptSlots
	if !c.admission.granted && (holder == nil || !holder()) {
		if !c.awaitAdmission() {
			c.server.metrics.limited("concurrent_scripts")
			return resp.Error("TRYAGAIN nothing was changed: the gateway is running too many scripts")
		}
		defer func() { <-slots.admitted }()
	}
	c.admission.granted = true
	select {
	case slots.running <- struct{}{}: // every script ends within its limits
	case <-c.ctx.Done():
		return resp.Error("ERR nothing was changed: the connection is closed")
	}
	defer func() { <-slots.running }()
	return fn()
}

// awaitAdmission waits for at most half of the command timeout, which leaves the other half for the cluster.
func (c *conn) awaitAdmission() bool {
	admitted := c.server.scriptSlots.admitted
	select {
	case admitted <- struct{}{}:
		return true
	default:
	}
	if c.admission.deadline.IsZero() {
		c.admission.deadline = time.Now().Add(c.server.config.CommandTimeout / 2)
	}
	select {
	case admitted <- struct{}{}:
		return true
	case <-time.After(time.Until(c.admission.deadline)):
	case <-c.ctx.Done():
	}
	return false
}
