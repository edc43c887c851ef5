package rpcclient

// State is a snapshot of a [Stream]. Tests use it to wait for a condition.
type State struct {
	Active   bool // a gRPC stream is open and accepts calls
	Open     int  // calls without a response
	Queued   int  // length of the send queue, including abandoned calls
	Position int  // a queue position that was received but not reported to its caller yet, or 0
}

// Inspect returns the state of s.
func Inspect(s *Stream) State {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return State{}
	}
	state := State{Active: true, Open: len(s.current.open), Queued: len(s.current.queue)}
	for _, p := range s.current.open {
		if p.place != nil {
			state.Position = p.place.Position
		}
	}
	return state
}

// PooledMembers returns the member name of each connection in p, for tests.
func PooledMembers(p *Peers) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for peer := range p.conns {
		names = append(names, peer.Member)
	}
	return names
}
