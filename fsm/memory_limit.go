package fsm

import "fmt"

// SetMemoryLimit limits the state's memory, as measured by [Machine.Bytes]. Zero means no limit. A
// snapshot that exceeds the limit is not restored, and a log entry that exceeds it fails the
// machine, both with a [MemoryLimitError]. A starting node uses the limit to report that its state
// does not fit, instead of being killed by the operating system on every start. SetMemoryLimit may
// be called at any time.
func (m *Machine) SetMemoryLimit(bytes uint64) { m.memoryLimit.Store(bytes) }

// MemoryLimitError reports that the state exceeds the limit set with [Machine.SetMemoryLimit].
type MemoryLimitError struct {
	Needed  uint64 // bytes needed by the whole snapshot or, for a log entry, by the state so far
	Allowed uint64
}

func (e *MemoryLimitError) Error() string {
	return fmt.Sprintf("the state uses %.1f MB of memory (limit %.1f MB)", float64(e.Needed)/1e6, float64(e.Allowed)/1e6)
}

// checkMemory returns an error if size exceeds the machine's memory limit.
func (m *Machine) checkMemory(size uint64) error { return checkMemory(size, m.memoryLimit.Load()) }

func checkMemory(size, allowed uint64) error {
	if allowed == 0 || size <= allowed {
		return nil
	}
	return &MemoryLimitError{Needed: size, Allowed: allowed}
}

// checkMemory returns an error if the state read so far exceeds the memory limit.
func (d *snapshotDecoder) checkMemory() error { return checkMemory(d.state.bytes(), d.memoryLimit) }

// switchToCounting frees the state read so far. Later records only add to the size, and are not checked
// against earlier ones.
func (d *snapshotDecoder) switchToCounting() {
	d.countOnly = true
	st, fresh := d.state, newState()
	st.semaphores, st.attempts, d.groups = fresh.semaphores, fresh.attempts, nil
	st.clients.young, st.clients.old = fresh.clients.young, fresh.clients.old
	st.tickets.byNumber, st.tickets.byAttempt = fresh.tickets.byNumber, fresh.tickets.byAttempt
}
