//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/conformance/protocol"
	"github.com/semanode/sema/testcluster/history"
)

// checkNoLeaks requires that all acquisitions end and leave no holder or waiter behind. The drivers are still running,
// so a client may clean up in the background.
func (s *scene) checkNoLeaks() {
	checked := make(map[string]bool)
	for _, a := range s.allAcquisitions() {
		a.awaitEnded()
		if !checked[a.Name] {
			checked[a.Name] = true
			s.awaitFree(a.Name)
		}
	}
}

// checkHistory checks mutual exclusion, rising tokens, FIFO order, and that a loss is reported before the next grant.
func (s *scene) checkHistory() error {
	h, strict := s.history(), history.Limits{}
	var errs []error
	for _, report := range []history.Report{
		history.Exclusion(h, strict),
		history.TokensRise(h, strict),
		history.FIFO(h, nil, strict),
		history.ToldInTime(h, strict),
	} {
		if !report.OK() {
			errs = append(errs, errors.New(report.String()))
		}
	}
	return errors.Join(errs...)
}

// history converts the observations. Every timestamp errs in the client's favor, so scheduling delays can hide a
// violation but cannot create one.
func (s *scene) history() history.History {
	var h history.History
	for _, a := range s.allAcquisitions() {
		o := a.observations()
		op := history.Op{
			ID:      len(h.Ops) + 1,
			Client:  a.Client,
			Kind:    history.Wait,
			Name:    a.Name,
			Owner:   a.ID, // the checks need a unique owner, and some scenarios share one
			Timeout: a.TTL.Duration(),
			Terms:   sema.Terms{Permits: a.Permits, AtLeast: a.AtLeast.Duration()},
			Start:   s.offset(o.started),
		}
		if o.queued != 0 {
			op.Places = []history.Told{{At: s.offset(o.queued), Position: 1}} // only the time matters
		}
		token := o.acquired.Token
		if token != 0 {
			op.Outcome, op.End = history.OK, s.offset(o.acquired.At)
			op.Info = sema.Info{Status: sema.Acquired, Name: a.Name, Owner: a.ID, Token: token}
			h.Holds = append(h.Holds, history.Hold{
				Op: op.ID, Client: a.Client, Name: a.Name, Owner: a.ID, Token: token,
				From: op.End, Until: s.offset(o.heldUntil()), Lost: o.ended.Outcome == protocol.Lost,
			})
		}
		h.Ops = append(h.Ops, op)
		if o.forced != 0 {
			h.Ops = append(h.Ops, history.Op{
				ID: op.ID + 1, Client: "administrator", Kind: history.Force, Name: a.Name, Token: token,
				Start: s.offset(o.forced),
			})
		}
	}
	return h
}

// heldUntil returns until when the client claimed to hold the lock. A block that ends without an error claims all of
// its duration. Any other block claims the time up to its last successful check.
func (o observations) heldUntil() protocol.Micros {
	until := o.ended.Confirmed
	switch {
	case o.ended.Outcome == protocol.Released:
		until = o.ended.At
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
