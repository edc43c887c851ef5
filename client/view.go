package client

import (
	"iter"
	"maps"

	"github.com/semanode/sema"
)

// View maintains the current holders and waiters of each semaphore from the changes of a watch. The
// zero value is ready to use. A View is not safe for concurrent use.
//
//	var view client.View
//	for change, err := range c.Watch(ctx, "billing/") {
//		if err != nil {
//			return err
//		}
//		if view.Apply(change) {
//			show(view.Get("billing/leader"))
//		}
//	}
type View struct {
	semaphores map[string]sema.Semaphore
	next       map[string]sema.Semaphore // the state received since a Restart, until it is Synced; otherwise nil
}

// Apply applies a change and reports whether the View is up to date. After a Restart, the View
// keeps its previous contents, and Apply returns false, until the full state has been received
// again.
func (v *View) Apply(change sema.Change) (upToDate bool) {
	firstChange := v.semaphores == nil && v.next == nil
	if change.Restart || firstChange {
		v.next = map[string]sema.Semaphore{}
	}
	current := v.semaphores
	if v.next != nil {
		current = v.next
	}
	for _, s := range change.Semaphores {
		if s.Free() {
			delete(current, s.Name)
		} else {
			current[s.Name] = s
		}
	}
	if change.Synced && v.next != nil {
		v.semaphores = v.next
		v.next = nil
	}
	return v.next == nil
}

// Get returns the semaphore with the given name. If it is free, only Name is set.
func (v *View) Get(name string) sema.Semaphore {
	s := v.semaphores[name]
	s.Name = name
	return s
}

// All returns the held or reserved semaphores in no particular order.
func (v *View) All() iter.Seq[sema.Semaphore] { return maps.Values(v.semaphores) }
