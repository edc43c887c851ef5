package fsm_test

import (
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

func setLimit(name string, permits int) fsm.Command {
	return fsm.Command{Kind: fsm.SetLimit, Name: name, Owner: "operator", Limit: &fsm.LimitArgs{Permits: permits}}
}

func clearLimit(name string) fsm.Command {
	return fsm.Command{Kind: fsm.SetLimit, Name: name, Limit: &fsm.LimitArgs{Clear: true}}
}

// storedLimits is the model of the limits: their permits, by name.
type storedLimits map[string]int

func (l storedLimits) set(c fsm.Command) {
	if c.Limit.Clear {
		delete(l, c.Name)
	} else {
		l[c.Name] = c.Limit.Permits
	}
}

func (l storedLimits) pauses(name string) bool {
	permits, limited := l[name]
	return limited && permits == 0
}

// firstPaused returns the first paused name of a request, or "".
func (l storedLimits) firstPaused(parts []sema.Part) string {
	for _, p := range parts {
		if l.pauses(p.Name) {
			return p.Name
		}
	}
	return ""
}

// admit reports whether the limit of a name allows a request to join its other users.
func (l storedLimits) admit(request sema.Part, others []sema.Part) bool {
	permits, limited := l[request.Name]
	switch {
	case !limited:
		return true
	case len(others) == 0:
		return permits > 0
	}
	weight := max(1, request.Weight)
	for _, p := range others {
		weight += max(1, p.Weight)
	}
	return weight <= permits
}

// checkLimits checks that reads report the limits, and that each hold with a token above before was allowed by one of
// the limits that applied during the last entry.
func (c *checker) checkLimits(before uint64, inEntry []storedLimits) {
	for name, d := range c.state {
		permits, limited := c.limits[name]
		shown := d.Info.Limit()
		if limited != (shown != nil) {
			c.t.Fatalf("%q is described with the limit %v, but the limits are %v", name, shown, c.limits)
		}
		if limited && shown.Permits != permits {
			c.t.Fatalf("%q is described as %v, want %d", name, shown, permits)
		}
		var earlier []sema.Part
		for _, h := range d.Holders {
			mode := c.requests[h.Owner].mode(name)
			allowed := slices.ContainsFunc(inEntry, func(l storedLimits) bool { return l.admit(mode, earlier) })
			if h.Token > before && !allowed {
				c.t.Fatalf("%s was granted %q despite the limits %v: %s", h.Owner, name, inEntry, c)
			}
			earlier = append(earlier, mode)
		}
	}
	for name := range c.limits {
		if _, listed := c.state[name]; c.limits.pauses(name) && !listed {
			c.t.Fatalf("%q is paused, but appears free", name)
		}
	}
}
