package report

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// Page holds the data of the document by section. A run replaces each section that it measures as a
// whole, so no table mixes figures from different runs. The page is stored as JSON next to the
// document.
type Page map[string]Data

// The names of the sections.
const (
	Headline  = "headline"
	Cycle     = "cycle"
	Clients   = "clients"
	HTTP      = "http"
	Gateway   = "gateway"
	Handoff   = "handoff"
	Permits   = "permits"
	Readers   = "readers"
	Transfers = "transfers"
	Poll      = "poll"
	Idle      = "idle"
	Failover  = "failover"
	Rolling   = "rolling"
)

// Sections returns the names of all sections.
func Sections() []string {
	return []string{Headline, Cycle, Clients, HTTP, Gateway, Handoff, Permits, Readers, Transfers, Poll, Idle, Failover, Rolling}
}

// Cases returns the cases that a section shows.
func (s Settings) Cases(section string) []workload.Case {
	product := func(mode load.Mode, workers []int, clients ...workload.Clients) (cases []workload.Case) {
		for _, c := range clients {
			for _, n := range workers {
				cases = append(cases, workload.Case{Mode: mode, Clients: c, Workers: n})
			}
		}
		return cases
	}
	waiters := []int{s.Waiters}
	switch section {
	case Headline:
		return append(product(load.Cycle, waiters, workload.Shared, workload.PerWorker, workload.HTTP, workload.HTTPFollower),
			s.regressionCases()...)
	case Cycle:
		return product(load.Cycle, s.Workers, workload.Shared)
	case Clients:
		return product(load.Cycle, s.Clients, workload.PerWorker, workload.TLS)
	case HTTP:
		return product(load.Cycle, waiters, workload.HTTP, workload.HTTPFollower)
	case Gateway:
		return product(load.Cycle, waiters, workload.Redsync)
	case Handoff, Permits, Readers, Poll: // named after their modes
		return product(load.Mode(section), waiters, workload.PerWorker, workload.Shared)
	case Transfers:
		workers := slices.Compact([]int{1, s.Waiters})
		return append(product(workload.Transfers, workers, workload.Shared), product(workload.HotTransfers, workers, workload.Shared)...)
	}
	return nil
}

// regressionCases returns the cases that the headline adds if there is a baseline: one worker, and one
// contended lock.
func (s Settings) regressionCases() []workload.Case {
	if !s.Baseline {
		return nil
	}
	return []workload.Case{
		{Mode: load.Cycle, Clients: workload.Shared, Workers: 1},
		{Mode: load.Handoff, Clients: workload.Shared, Workers: s.Waiters},
	}
}

// Shows reports whether a section needs the runs of a column in case c.
func (s Settings) Shows(section string, c workload.Case, column string) bool {
	switch {
	case !slices.Contains(s.Cases(section), c):
		return false
	case section == Headline:
		return column == Ours || column == Baseline ||
			!slices.Contains(s.regressionCases(), c) && slices.Contains([]string{etcdTxn, redis, redisPipelined}, column)
	case section == Clients && column == "etcd, Mutex": // slower than "txn", and slow to set up with many clients
		return false
	}
	return !strings.HasPrefix(column, Baseline)
}

// Update replaces the given sections with their parts of d, the result of one run.
func (p Page) Update(d Data, sections []string) {
	for _, section := range sections {
		part := d
		part.Runs = slices.DeleteFunc(slices.Clone(d.Runs), func(r Run) bool { return !d.Settings.Shows(section, r.Case(), r.Column) })
		if section != Idle {
			part.Idle = nil
		}
		if section != Failover {
			part.Outages = nil
		}
		if section != Rolling {
			part.Rolling = nil
		}
		part.Peers = slices.DeleteFunc(slices.Clone(d.Peers), func(a About) bool { return !part.measured(a.Name) })
		p[section] = part
	}
}

// Section returns the data of a section, which is empty if it was never measured.
func (p Page) Section(name string) (Data, error) {
	if !slices.Contains(Sections(), name) {
		return Data{}, fmt.Errorf("unknown section %q", name)
	}
	return p[name], nil
}

// newestFirst returns the data of all sections, ordered by date and then by name.
func (p Page) newestFirst() (all []Data) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		all = append(all, p[name])
	}
	slices.SortStableFunc(all, func(a, b Data) int { return strings.Compare(b.Day, a.Day) })
	return all
}

// Decode parses the result of [Page.JSON].
func Decode(text []byte) (Page, error) {
	p := Page{}
	if err := json.Unmarshal(text, &p); err != nil {
		return nil, fmt.Errorf("read the measurements: %w", err)
	}
	return p, nil
}

// JSON encodes the page.
func (p Page) JSON() ([]byte, error) {
	text, err := json.MarshalIndent(p, "", "\t")
	return append(text, '\n'), err
}
