package chaoscmd

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
)

const (
	minPauses = 3 // of each kind, for each contended group
	// If more than maxSiblings different segments follow a prefix, the program presumably generates them.
	maxSiblings, maxTopLevel = 8, 32
	maxSamples               = 1000 // limits the names and the sections that a group stores
)

var (
	generated = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:xdigit:]]{8,}|\d+`)
	segments  = regexp.MustCompile(`([^/:]*)([/:]|$)`)
)

// coverage is what a run has tested for a group. Its JSON form is stable.
type coverage struct {
	Name        string `json:"name"`      // with * for generated parts
	Contended   bool   `json:"contended"` // different workers have held the same name
	Released    bool   `json:"released"`
	Ignored     bool   `json:"ignored"`
	Overlapping int    `json:"overlappingPauses"` // ended while the next holder was paused in its section
	Sequential  int    `json:"sequentialPauses"`  // ended after the next holder had run
	OtherFaults int    `json:"otherFaults"`
	probed      bool   // it was paused, or could not be; until then, an election looks uncontended
}

func (c coverage) tested() bool { return min(c.Overlapping, c.Sequential) >= minPauses }

func (c coverage) needsPauses() bool { return !c.Ignored && !c.tested() && (c.Contended || !c.probed) }

// A group is a lock name, or a family of generated names such as account/17.
type group struct {
	coverage
	holders  map[string]string        // the identity of the first holder of each name
	sections map[uint64]time.Duration // of released locks, by token
	turns    map[string]int           // how often each fault has selected the group
	lastName string                   // of the last target
	aim      aim
}

// section returns the median time for which the group's locks are held, or a guess if none was released.
func (g *group) section() time.Duration {
	if all := slices.Sorted(maps.Values(g.sections)); len(all) > 0 {
		return all[(len(all)-1)/2]
	}
	return 250 * time.Millisecond
}

// groups sorts the locks of a run into groups. It is not safe for concurrent use.
type groups struct {
	ignore   []string // see --ignore
	byName   map[string]*group
	siblings map[string][]string // the segments that have followed each prefix
}

func newGroups(ignore []string) groups {
	return groups{ignore, map[string]*group{}, map[string][]string{}}
}

// of returns the group of a name.
func (gs groups) of(name string) *group {
	key := ""
	limit := maxTopLevel
	for _, match := range segments.FindAllStringSubmatch(generated.ReplaceAllString(name, "*"), -1) {
		segment := match[1]
		known := gs.siblings[key]
		if len(known) <= limit && !slices.Contains(known, segment) {
			if gs.siblings[key] = append(known, segment); len(known) == limit {
				maps.DeleteFunc(gs.byName, func(old string, _ *group) bool { return strings.HasPrefix(old, key) })
			}
		}
		if len(gs.siblings[key]) > limit {
			segment = "*"
		}
		key = key + segment + match[2]
		limit = maxSiblings
	}
	if gs.byName[key] == nil {
		gs.byName[key] = &group{coverage: coverage{Name: key, Ignored: slices.Contains(gs.ignore, key)}, aim: aim{reach: 1},
			holders: map[string]string{}, sections: map[uint64]time.Duration{}, turns: map[string]int{}}
	}
	return gs.byName[key]
}

// observe records a lock. It may be called repeatedly for the same one.
func (gs groups) observe(lock sema.HistoryRecord) {
	for _, part := range lock.Parts {
		g := gs.of(part.Name)
		if first, ok := g.holders[part.Name]; ok {
			g.Contended = g.Contended || first != lock.Identity
		} else if len(g.holders) < maxSamples {
			g.holders[part.Name] = lock.Identity
		}
		if lock.End == sema.EndReleased && len(g.sections) < maxSamples {
			g.Released = true
			g.sections[lock.Token] = lock.Duration
		}
	}
}

// next returns the group whose turn it is to get a fault, or nil if all are ignored.
func (gs groups) next(fault string) *group {
	for _, eligible := range []func(*group) bool{
		func(g *group) bool { return fault == "pause" && g.needsPauses() },
		func(g *group) bool {
			untried := g.turns[fault] == 0 && !g.probed
			return g.Contended || untried
		},
		func(*group) bool { return true },
	} {
		if all := slices.DeleteFunc(gs.sorted(), func(g *group) bool { return g.Ignored || !eligible(g) }); len(all) > 0 {
			g := slices.MinFunc(all, func(a, b *group) int { return cmp.Or(a.turns[fault]-b.turns[fault], a.OtherFaults-b.OtherFaults) })
			g.turns[fault]++
			return g
		}
	}
	return nil
}

func (gs groups) sorted() []*group {
	return slices.SortedFunc(maps.Values(gs.byName), func(a, b *group) int { return cmp.Compare(a.Name, b.Name) })
}
