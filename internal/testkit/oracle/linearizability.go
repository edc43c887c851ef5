package oracle

import (
	"fmt"
	"slices"

	"github.com/semanode/sema"
)

// linearizable implements [Linearizable].
func linearizable(e *evidence) (f finding) {
	for _, s := range e.semaphores {
		p := newConstraints(e, s)
		conflict := p.conflict
		if conflict == nil {
			conflict = p.chain.conflict(p.absences)
		}
		if conflict != nil {
			f.add(p.violation(e, conflict))
		}
	}
	return f
}

// constraints are the bounds that the responses about one semaphore put on its grants and lock ends.
type constraints struct {
	semaphore *semaphore
	timeline  *timeline
	chain     *chain
	spans     map[*Op]span
	forced    map[int]*Op // by token index: the acquire that reclaimed the expired lock
	steps     []drawn     // the claim of each response, for drawings
	absences  []absence
	conflict  []reason // found while the constraints were collected
}

func newConstraints(e *evidence, s *semaphore) *constraints {
	p := &constraints{semaphore: s, timeline: newTimeline(s.ops), chain: newChain(s.tokens), spans: map[*Op]span{}, forced: map[int]*Op{}}
	for _, sp := range p.timeline.ops {
		p.spans[sp.Op] = sp
	}
	for i := range s.tokens {
		p.bindGrant(i)
	}
	for _, sp := range p.timeline.ops {
		p.bindResponse(sp, e.limits.SpuriousRefusals)
	}
	return p
}

// bindGrant adds the constraints that follow from a lock's acquire, TTL and releases.
func (p *constraints) bindGrant(i int) {
	g := p.chain.tokens[i]
	if g.by == nil {
		return
	}
	by := p.spans[g.by]
	own := []*Op{g.by}
	p.chain.events[i].grant.notBefore(by.from, because(own, "token %d cannot have been granted before %s, when call %d began",
		g.token, clock(g.by.Start), g.by.ID))
	switch {
	case g.acknowledged:
		p.chain.events[i].grant.notAfter(by.to, because(own, "token %d was granted by %s, when call %d returned",
			g.token, clock(g.by.End), g.by.ID))
	case g.by.final():
		p.chain.events[i].end.notAfter(by.to, because(own, "token %d had ended by %s, when call %d returned without it",
			g.token, clock(g.by.End), g.by.ID))
	}
	p.chain.events[i].finish.notBefore(p.finishedFrom(g))
	p.chain.events[i].end.notBefore(p.endsFrom(g))
}

// endsFrom returns the earliest position at which a lock may free its permits, and why. That is when it
// is finished or, with a minimum hold time, when that time has passed or a forced release begins.
func (p *constraints) endsFrom(g *grant) (int, reason) {
	at, why := p.finishedFrom(g)
	kept := p.timeline.from(g.kept)
	for _, ender := range g.releases {
		if ender.Kind == Force {
			kept = min(kept, p.spans[ender].from)
		}
	}
	if kept > at {
		return kept, because([]*Op{g.by}, "token %d was kept until at least %s", g.token, clock(g.kept))
	}
	return at, why
}

// finishedFrom returns the earliest position at which a client may release or lose a lock, and why. A
// grant that the client never learned of may be revoked at any time.
func (p *constraints) finishedFrom(g *grant) (int, reason) {
	if g.by == nil || !g.acknowledged {
		return 0, reason{}
	}
	at := p.timeline.from(g.expiry)
	why := because([]*Op{g.by, g.extendedBy}, "token %d was valid until at least %s",
		g.token, clock(g.expiry))
	if g.unlockedAt >= 0 && p.timeline.from(g.unlockedAt) < at {
		at = p.timeline.from(g.unlockedAt)
		why = because([]*Op{g.by}, "token %d was in use until %s", g.token, clock(g.unlockedAt))
	}
	for _, ender := range g.releases {
		if from := p.spans[ender].from; from < at {
			at = from
			why = because([]*Op{g.by, ender}, "token %d was held until call %d, which released it and began at %s",
				g.token, ender.ID, clock(ender.Start))
		}
	}
	return at, why
}

// bindResponse adds the constraints that follow from a response.
func (p *constraints) bindResponse(sp span, spurious bool) {
	if !sp.final() {
		return
	}
	shown := sp.shownToken()
	switch {
	case sp.acquires() && sp.Outcome == OK:
		p.bindAcquire(sp, spurious)
	case sp.touched() != 0:
		p.held(sp, sp.touched())
	case sp.Kind == Touch && sp.Class == CutOff:
		p.held(sp, sp.Token)
	case sp.Kind == Get && sp.Outcome == OK:
		p.held(sp, shown)
	case (sp.Kind == Get || sp.Kind == Force || sp.Kind == Revoke) && sp.Class == NotFound:
		p.fits(sp, sema.Terms{})
	case sp.Kind == Release && sp.Outcome == OK, (sp.Kind == Touch || sp.Kind == Revoke) && sp.Class == NotHeld:
		p.notHeld(sp, sp.Token, false)
	case sp.Kind == Force && sp.Outcome == OK, sp.Kind != Get && sp.Class == NotHeld:
		p.notHeld(sp, sp.Token, true)
	default:
		p.existed(sp, shown)
	}
}

func (p *constraints) bindAcquire(sp span, spurious bool) {
	token := sp.Info.Token
	i, _ := p.chain.find(token)
	switch sp.Info.Status {
	case sema.Acquired:
		if other := p.chain.tokens[i].by; other != sp.Op {
			p.exclude(because([]*Op{other}, "call %d received token %d", other.ID, token), because([]*Op{sp.Op}, "so did call %d", sp.ID))
		}
	case sema.OwnedBySomeoneElse:
		if spurious {
			p.existed(sp, token)
		} else {
			p.held(sp, token)
		}
	case sema.ReleasedInTheMeanTime:
		p.fits(sp, sp.Terms)
	case sema.ForcedReleased:
		p.endedBy(sp, token)
	}
}

// endedBy adds the constraint that the call reclaimed the expired lock.
func (p *constraints) endedBy(sp span, token uint64) {
	i, ok := p.chain.find(token)
	if !ok {
		return
	}
	g := p.chain.tokens[i]
	why := because([]*Op{sp.Op}, "call %d ended token %d, between %s and %s", sp.ID, token, clock(sp.Start), clock(sp.End))
	if other := p.forced[i]; other != nil {
		p.exclude(because([]*Op{other}, "call %d ended token %d", other.ID, token), because([]*Op{sp.Op}, "so did call %d", sp.ID))
	}
	p.forced[i] = sp.Op
	p.chain.events[i].end.notBefore(sp.from, why)
	p.chain.events[i].end.notAfter(sp.to, why)
	if g.by != nil {
		p.chain.events[i].end.notBefore(p.timeline.from(g.expiry),
			because([]*Op{g.by, g.extendedBy}, "token %d could not expire before %s", token, clock(g.expiry)))
	}
}

// held adds the constraint that the lock was held at some point during the call.
func (p *constraints) held(sp span, token uint64) {
	i, ok := p.chain.find(token)
	if !ok {
		return
	}
	p.chain.events[i].grant.notAfter(sp.to, because([]*Op{sp.Op}, "token %d was granted by %s, "+
		"when call %d returned and reported it as held", token, clock(sp.End), sp.ID))
	over := &p.chain.events[i].finish
	if sp.Info.Sharing().Finished {
		over = &p.chain.events[i].end
	}
	over.notBefore(sp.from, because([]*Op{sp.Op}, "token %d was held at %s or later, "+
		"because call %d began then and reported it as held", token, clock(sp.Start), sp.ID))
	p.draw(sp, step{kind: stepHeld, token: token})
}

// existed adds the constraint that the lock was granted before the call returned.
func (p *constraints) existed(sp span, token uint64) {
	if i, ok := p.chain.find(token); ok {
		p.chain.events[i].grant.notAfter(sp.to, because([]*Op{sp.Op},
			"token %d was granted by %s, when call %d returned and reported it", token, clock(sp.End), sp.ID))
		p.draw(sp, step{kind: stepExisted, token: token})
	}
}

// fits adds the constraint that a request with options t fit at some point during the call. For an
// exclusive request, that means that the semaphore was free.
func (p *constraints) fits(sp span, t sema.Terms) {
	p.absences = append(p.absences, absence{span: sp, token: -1, terms: t})
	p.draw(sp, step{kind: stepFits, terms: t})
}

// notHeld adds the constraint that the lock was finished at some point during the call or, if ended is
// set, that it had also freed its permits. For a release, that point is right after it takes effect.
func (p *constraints) notHeld(sp span, token uint64, ended bool) {
	if i, ok := p.chain.find(token); ok {
		p.absences = append(p.absences, absence{span: sp, token: i, ended: ended})
		if ended || p.chain.tokens[i].kept == 0 { // drawings do not distinguish finished locks from held ones
			p.draw(sp, step{kind: stepNotHeld, token: token})
		}
	}
}

func (p *constraints) draw(sp span, st step) {
	p.steps = append(p.steps, drawn{sp.from, sp.to, sp.Client, sp.Op.String(), st})
}

func (p *constraints) exclude(reasons ...reason) {
	if p.conflict == nil {
		p.conflict = reasons
	}
}

func (p *constraints) violation(e *evidence, conflict []reason) Violation {
	wrong := fmt.Sprintf("no order of the calls on %q explains all responses. Locks are granted in token order, "+
		"each only when enough permits are free, so these statements cannot all be true:", p.semaphore.name)
	var ops []*Op
	for _, r := range conflict {
		if r.text != "" {
			wrong += "\n- " + r.text
		}
		ops = append(ops, r.ops...)
	}
	var more []string
	var tokens []uint64
	for _, op := range ops {
		tokens = append(tokens, tokensOf(op)...)
	}
	slices.Sort(tokens)
	for _, token := range slices.Compact(tokens) {
		more = append(more, e.log.describe(token)...)
	}
	v := newViolation(wrong+"\nThe calls:", ops, more...)
	if e.limits.Drawings != "" {
		file, err := p.drawing(e.limits.Drawings, ops)
		if err != nil {
			v.Text += fmt.Sprintf("\nfailed to write the drawing: %v", err)
		}
		v.File = file
	}
	return v
}

// tokensOf returns the tokens in a call's request and response.
func tokensOf(op *Op) []uint64 {
	if op == nil {
		return nil
	}
	return slices.DeleteFunc([]uint64{op.Token, op.Info.Token}, func(token uint64) bool { return token == 0 })
}
