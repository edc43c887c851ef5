package lease

// An Observer is notified when a lease is interrupted or lost, whichever happens first. It is an interface because a
// closure would cost an allocation for every lease.
type Observer interface {
	// Lost is called at most once, even if the lease's parent context is done. It must neither block nor use the lease.
	Lost(cause error)
}

// Observe sets the lease's observer, and notifies it if the lease is already interrupted or lost. It may be called once.
func (l *Lease) Observe(o Observer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.observer = o
	switch {
	case l.stop != nil && l.stop.done:
		l.notify(l.stop.cause)
	case l.lost:
		l.notify(l.cause)
	}
}

// notify notifies the observer, if there still is one. l.mu must be held.
func (l *Lease) notify(cause error) {
	if l.observer != nil {
		l.observer.Lost(cause)
		l.observer = nil
	}
}
