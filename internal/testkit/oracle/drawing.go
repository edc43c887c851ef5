package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// around is the number of locks that a drawing shows before and after those in the violation.
	around = 3
	// drawingSteps and drawingTimeout limit the search for the longest linearizable sequence of calls.
	drawingSteps   = 200_000
	drawingTimeout = 5 * time.Second
)

// drawing writes Porcupine's visualization of the locks that ops involve, and of their neighbors, and
// returns the file name. Lock ends that no client observed get separate rows.
func (p *constraints) drawing(dir string, ops []*Op) (string, error) {
	steps, first := p.shown(ops)
	var b budget
	b.left.Store(drawingSteps)
	m := model(first, &b)
	_, info := porcupine.CheckOperationsVerbose(m, inLanes(steps, 2*len(p.timeline.times)+2), drawingTimeout)
	b.left.Store(1 << 62) // Visualize repeats the steps that the search found
	file := filepath.Join(dir, fileName(p.semaphore.name))
	out, err := os.Create(file)
	if err != nil {
		return "", err
	}
	if err := errors.Join(porcupine.Visualize(m, info, out), out.Close()); err != nil {
		return "", err
	}
	return file, nil
}

// shown returns the steps that a drawing shows, and the state before them.
func (p *constraints) shown(ops []*Op) (steps []drawn, first state) {
	from, to := len(p.chain.tokens), -1
	for _, op := range ops {
		for _, token := range tokensOf(op) {
			if i, ok := p.chain.find(token); ok {
				from, to = min(from, i), max(to, i)
			}
		}
	}
	if to < 0 {
		from, to = 0, len(p.chain.tokens)-1
	}
	from, to = max(0, from-around), min(len(p.chain.tokens)-1, to+around)
	begin, end := 0, 0
	if from > 0 {
		first = state{highest: p.chain.tokens[from-1].token}
		begin = p.chain.events[from].grant.earliest.at
	}
	before := first.highest
	for i := from; i <= to; i++ {
		g := p.chain.tokens[i]
		grant := drawn{0, never, "service", fmt.Sprintf("token %d is granted to %s", g.token, g.owner),
			step{stepGrant, g.token, before, g.terms()}}
		if by, ok := p.spans[g.by]; ok {
			grant.from = by.from
			grant.to = by.to
			grant.client = by.Client
			grant.text = by.Op.String()
		}
		ends, _ := p.endsFrom(g)
		over := drawn{max(ends, grant.from), never, "service", fmt.Sprintf("token %d ends", g.token), step{kind: stepEnd, token: g.token}}
		if by, ok := p.spans[p.forced[i]]; ok {
			over.from = by.from
			over.to = by.to
			over.client = by.Client
			over.text = by.Op.String()
		}
		steps = append(steps, grant, over)
		before = g.token
		end = max(end, p.chain.events[i].grant.earliest.at)
	}
	for _, op := range ops {
		end = max(end, p.spans[op].from)
	}
	for _, st := range p.steps {
		i, ok := p.chain.find(st.token)
		inTokenRange := ok && from <= i && i <= to
		inTimeRange := !ok && begin <= st.from && (st.to <= end || to == len(p.chain.tokens)-1)
		if inTokenRange || inTimeRange {
			steps = append(steps, st)
		}
	}
	return steps, first
}

// inLanes converts steps to operations of porcupine. Operations that overlap are drawn in separate
// lanes, even if they are of one client: a call with an unknown outcome may take effect during
// later calls.
func inLanes(steps []drawn, last int) []porcupine.Operation {
	slices.SortStableFunc(steps, func(a, b drawn) int { return cmp.Compare(a.from, b.from) })
	type lane struct {
		client string
		until  int
	}
	var lanes []lane
	operations := make([]porcupine.Operation, len(steps))
	for i, st := range steps {
		st.to = min(st.to, last)
		in := slices.IndexFunc(lanes, func(l lane) bool { return l.client == st.client && l.until < st.from })
		if in < 0 {
			in = len(lanes)
			lanes = append(lanes, lane{client: st.client})
		}
		lanes[in].until = st.to
		operations[i] = porcupine.Operation{ClientId: in, Input: st, Call: int64(st.from), Return: int64(st.to)}
	}
	return operations
}

// maxFileName limits how much of a semaphore's name is in the name of the file with its drawing.
const maxFileName = 100

// fileName returns the name of the file for a semaphore's drawing.
func fileName(name string) string {
	text := url.PathEscape(name)
	if len(text) > maxFileName {
		sum := fnv.New64a()
		_, _ = sum.Write([]byte(name))
		text = fmt.Sprintf("%s-%x", text[:maxFileName], sum.Sum64())
	}
	return "linearizable-" + text + ".html"
}
