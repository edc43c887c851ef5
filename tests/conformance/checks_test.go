//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// checkNoLeaks requires that all acquisitions end and leave no holder or waiter behind. The drivers are still running,
// so a client may clean up in the background.
func (s *scene) checkNoLeaks() {
	for _, a := range s.allAcquisitions() {
		a.awaitEnded()
	}
	for _, name := range s.names() {
		s.awaitFree(name)
	}
}

// names returns the names of all acquisitions.
func (s *scene) names() (names []string) {
	for _, a := range s.allAcquisitions() {
		names = append(names, a.OneOf...)
		for _, part := range a.Parts() {
			names = append(names, part.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkHistory checks mutual exclusion, rising tokens, FIFO order, and that a loss is reported before the next grant.
// Tokens rise across all names. The other checks apply to each name, on which a multi-lock counts as a lock of its own.
func (s *scene) checkHistory() error {
	strict := oracle.Limits{}
	reports := []oracle.Report{oracle.TokensRise(s.history(""), strict)}
	for _, name := range s.names() {
		h := s.history(name)
		reports = append(reports, oracle.Exclusion(h, strict), oracle.FIFO(h, nil, strict), oracle.ToldInTime(h, strict))
	}
	var errs []error
	for _, report := range reports {
		if !report.OK() {
			errs = append(errs, errors.New(report.String()))
		}
	}
	return errors.Join(errs...)
}

// history converts the observations for one name or, if name is empty, for the first name of every acquisition. Every
// timestamp errs in the client's favor, so scheduling delays can hide a violation but cannot create one.
func (s *scene) history(name string) oracle.History {
	var h oracle.History
	for _, a := range s.allAcquisitions() {
		parts := a.Parts()
		parts[0].Name = a.heldName()
		i := slices.IndexFunc(parts, func(p protocol.Part) bool { return name == "" || p.Name == name })
		sharesGrant := a.Resume != 0
		if i < 0 || sharesGrant {
			continue
		}
		part := parts[i]
		o := a.observations()
		op := oracle.Op{
			ID:      len(h.Ops) + 1,
			Client:  a.Client,
			Kind:    oracle.Wait,
			Name:    part.Name,
			Owner:   a.ID, // the checks need a unique owner, and some scenarios share one
			Timeout: a.TTL.Duration(),
			Terms:   sema.Terms{Permits: part.Permits, AtLeast: a.AtLeast.Duration()},
			Start:   s.offset(o.started),
		}
		if o.queued != 0 {
			op.Places = []oracle.Told{{At: s.offset(o.queued), Position: 1}} // only the time matters
		}
		token := o.acquired.Token
		if token != 0 {
			op.Outcome = oracle.OK
			op.End = s.offset(o.acquired.At)
			op.Info = sema.Info{Status: sema.Acquired, Name: part.Name, Owner: a.ID, Token: token}
			h.Holds = append(h.Holds, oracle.Hold{
				Op: op.ID, Client: a.Client, Name: part.Name, Owner: a.ID, Token: token,
				From: op.End, Until: s.offset(o.heldUntil()), Lost: o.ended.Outcome == protocol.Lost,
			})
		}
		h.Ops = append(h.Ops, op)
		if o.forced != 0 {
			h.Ops = append(h.Ops, oracle.Op{
				ID: op.ID + 1, Client: "administrator", Kind: oracle.Force, Name: part.Name, Token: token,
				Start: s.offset(o.forced),
			})
		}
	}
	return h
}

// heldUntil returns until when the client claimed to hold the lock. A block that ends without an error claims all of
// its duration. Every block, and the work that it leaves behind, claims the time up to its last successful check.
func (o observations) heldUntil() protocol.Micros {
	until := o.ended.Confirmed
	switch {
	case o.ended.Outcome == protocol.Released:
		until = max(until, o.ended.At)
	case o.excused != 0:
		until = min(until, o.excused)
	}
	return max(until, o.acquired.At)
}

// timeline describes the latest acquisitions, for a failure report.
func (s *scene) timeline() string {
	const maxLines = 20
	var b strings.Builder
	all := s.allAcquisitions()
	for _, a := range all[max(0, len(all)-maxLines):] {
		o := a.observations()
		fmt.Fprintf(&b, "%s of %q: started at %v", a.ID, a.Name, s.offset(o.started))
		if o.acquired.Token != 0 {
			fmt.Fprintf(&b, ", got token %d at %v", o.acquired.Token, s.offset(o.acquired.At))
		}
		if o.finished != 0 {
			fmt.Fprintf(&b, ", ended as %q at %v %s", o.ended.Outcome, s.offset(o.finished), o.ended.Error)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// offset converts a reading of the shared clock to the time since the start of the scene.
func (s *scene) offset(at protocol.Micros) time.Duration { return (at - s.began).Duration() }

func (s *scene) allAcquisitions() []*acquisition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.acquisitions)
}
