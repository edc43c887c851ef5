package testcluster

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
)

// Mistake is a bug that [Exercise] found in a critical section.
type Mistake struct {
	Kind  string   // TwoAtOnce, TooManyAtOnce, WorkAfterCancel or OldToken
	About string   // what happened, in one line
	Story []string // the events that led to it, one per line
}

// The kinds of mistakes.
const (
	TwoAtOnce       = "two at once"
	TooManyAtOnce   = "more at once than there are permits" // with [ExerciseOptions.Terms]
	WorkAfterCancel = "work after the context was cancelled"
	OldToken        = "a write accepted with an old token"
)

// String returns the mistake and the events before it as text.
func (m Mistake) String() string {
	return fmt.Sprintf("%s: %s\n  %s", m.Kind, m.About, strings.Join(m.Story, "\n  "))
}

// checker records the events of critical sections and detects their mistakes. It is safe for concurrent
// use.
type checker struct {
	timeline            // its mutex also guards the fields below
	terms    sema.Terms // options of every acquire

	running  []*sectionRun
	kept     string      // the fence that a correct resource would store after all accepted effects
	newest   *sectionRun // the run with the highest token among those with an accepted effect
	newestAt int         // index in events of that effect
}

type sectionRun struct {
	actor
	token  uint64
	fence  string
	began  int // index of its first event
	ctx    context.Context
	stop   func() bool // stops watching ctx
	lost   bool        // ctx was canceled while the section was running
	lostAt time.Duration
}

// label names the worker and its token in reports.
func (s *sectionRun) label() string { return fmt.Sprintf("%s (token %d)", s.name, s.token) }

// begin records the start of a section, and watches its context.
func (c *checker) begin(worker string, hold sema.Info, ctx context.Context) *sectionRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &sectionRun{actor: actor{worker}, token: hold.Token, fence: hold.Fence(), ctx: ctx}
	s.began = c.addEvent(&s.actor, "enters its section with token %d", hold.Token)
	s.stop = context.AfterFunc(ctx, func() { c.onCancel(s) })
	c.running = append(c.running, s)
	c.result.Sections++
	return s
}

// onCancel records that a running section's context was canceled.
func (c *checker) onCancel(s *sectionRun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.running, s) {
		c.markLost(s)
	}
}

func (c *checker) markLost(s *sectionRun) {
	if !s.lost {
		s.lost = true
		s.lostAt = c.elapsed()
		c.result.Lost++
		c.addEvent(&s.actor, "has its context canceled: %v", context.Cause(s.ctx))
	}
}

// end records that a section has returned.
func (c *checker) end(s *sectionRun, err error) {
	s.stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = slices.DeleteFunc(c.running, func(other *sectionRun) bool { return other == s })
	if err != nil {
		c.addEvent(&s.actor, "leaves its section: %v", err)
	} else {
		c.addEvent(&s.actor, "leaves its section")
	}
}

// conditions describes the moment at which a section started an effect.
type conditions struct {
	cancelled bool
	lost      bool        // like cancelled, but also at the instant of cancellation
	newer     *sectionRun // a running section with a newer token, or nil if the permit limit was not exceeded
	all       int         // the number of sections that used permits, including this one
}

func (c *checker) beforeEffect(s *sectionRun) conditions {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.ctx.Err() != nil {
		c.markLost(s)
	}
	// A section that checked its context at the instant of cancellation may have seen no error yet.
	a := conditions{cancelled: s.lost && c.elapsed() > s.lostAt, lost: s.lost, all: 1}
	limit := maxHolders(c.terms)
	var newer *sectionRun
	for _, other := range c.running {
		// With permits, a newer section may have lost its lock while this one is still valid. An
		// exclusive lock always ends before a newer one is granted.
		if other.token > s.token && (limit == 1 || other.ctx.Err() == nil) {
			newer = other
			a.all++
		}
	}
	if a.all > limit {
		a.newer = newer
	}
	return a
}

// maxHolders returns the maximum number of concurrent holders if all use these options.
func maxHolders(t sema.Terms) int {
	if t.Shared {
		return math.MaxInt
	}
	return max(1, t.Permits) / max(1, t.Weight)
}

// effect records an effect, checks whether it was a mistake, and reports whether its token was stale.
func (c *checker) effect(s *sectionRun, what string, when conditions, err error) (stale bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept, refused := fence.Admit(c.kept, s.fence)
	now := c.addEffect(&s.actor, what, err)
	if err != nil {
		return refused != nil
	}
	if when.newer != nil {
		kind := TwoAtOnce
		about := fmt.Sprintf("%s did %q while %s was in its section", s.label(), what, when.newer.label())
		if limit := maxHolders(c.terms); limit > 1 {
			kind = TooManyAtOnce
			about = fmt.Sprintf("%s; %d sections were running, and the limit is %d", about, when.all, limit)
		}
		if !when.cancelled {
			about += "; its context was not canceled, so the bug is in the cluster, not in the section"
		}
		c.mistake(kind, about, s, when.newer)
	}
	if when.cancelled {
		c.mistake(WorkAfterCancel, fmt.Sprintf("%s did %q %v after its context was canceled",
			s.label(), what, (c.elapsed()-s.lostAt).Round(time.Millisecond)), s, when.newer)
	}
	switch c.kept = kept; {
	case refused == nil && (c.newest == nil || s.token >= c.newest.token):
		c.newest = s
		c.newestAt = now
	case refused != nil:
		c.mistake(OldToken, fmt.Sprintf("%s did %q, which was accepted although token %d had been used %v earlier",
			s.label(), what, c.newest.token, (c.elapsed()-c.events[c.newestAt].at).Round(time.Millisecond)), s, c.newest)
	}
	return refused != nil
}

// mistake records the first mistake of each kind, with the events of the two workers involved.
func (c *checker) mistake(kind, about string, s, other *sectionRun) {
	if slices.ContainsFunc(c.result.Mistakes, func(m Mistake) bool { return m.Kind == kind }) {
		return
	}
	m := Mistake{Kind: kind, About: about}
	for _, e := range c.events[s.began:] {
		involved := e.by == &s.actor || (other != nil && e.by == &other.actor)
		if e.by == nil || involved {
			m.Story = append(m.Story, e.String())
		}
	}
	c.result.Mistakes = append(c.result.Mistakes, m)
}
