//go:build linux

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

// Sema's goals under overload.
const (
	rateShare     = 0.6              // of the best rate, with the most clients
	recoveryShare = 0.8              // of the rate before a fault
	recoveryLimit = 10 * time.Second // from the first new grant
)

// goal is the evaluation of one goal.
type goal struct {
	text, measured string
	met            bool
	limit          string // the sentence for the page if the goal is missed
}

// unfinished is the goal of a measurement that failed or was interrupted.
func unfinished(title string) goal {
	const measured = "the measurement did not finish"
	return goal{title, measured, false, title + ": " + measured}
}

// goals evaluates the goals for which the run has measurements. etcd has none.
func (r results) goals() (all []goal) {
	var best float64 // of the gRPC sweep
	for _, s := range r.Sweeps {
		if s.System == busy.GRPC {
			best = s.bestRate()
		}
		if s.System != busy.Etcd {
			all = append(all, s.goals(r.Settings)...)
		}
	}
	for _, j := range r.Jumps {
		if j.System != busy.Etcd && !j.Kill {
			all = append(all, j.goals(r.Settings)...)
		}
	}
	for _, rec := range r.Recoveries {
		all = append(all, rec.goal(r.Settings, best))
	}
	return all
}

func (s sweep) bestRate() (best float64) {
	for _, p := range s.Points {
		best = max(best, p.Rate)
	}
	return best
}

func (s sweep) goals(set settings) (all []goal) {
	title := systemTitles[s.System]
	if s.Losses == nil {
		return []goal{unfinished(title)}
	}
	last := s.Points[len(s.Points)-1]
	best := s.bestRate()
	if len(s.Points) > 1 {
		all = append(all, goal{
			fmt.Sprintf("%s: at least %.0f%% of the best rate with %s clients", title, 100*rateShare, count(last.Clients)),
			fmt.Sprintf("%s: %s of %s cycles/s", percent(last.Rate, best), stat.Figure(last.Rate), stat.Figure(best)),
			best > 0 && last.Rate >= rateShare*best,
			fmt.Sprintf("%s: with %s clients, throughput falls to %s of its best", title, count(last.Clients), percent(last.Rate, best)),
		})
	}
	if set.Holders > 0 {
		all = append(all, goal{
			fmt.Sprintf("%s: %d holders lose no lock", title, set.Holders), lossesText(s.Losses),
			!s.Losses.Any(),
			title + ": holders can lose their locks as the load grows",
		})
	}
	peak := slices.Max(last.PeakRSS[:3]) // without the gateway
	return append(all, goal{fmt.Sprintf("%s: each node stays within %d GiB", title, maxMemoryGiB), mebibytes(peak) + " MiB",
		peak <= maxMemoryGiB<<30, fmt.Sprintf("%s: a node can exceed its memory limit of %d GiB", title, maxMemoryGiB)})
}

// goals requires every planned run of a jump to finish without an election and without a lost lock.
func (j jump) goals(set settings) []goal {
	title := fmt.Sprintf("%s, jump to %s clients", j.title(), count(set.JumpClients))
	if len(j.Runs) < j.Planned {
		return []goal{unfinished(title)}
	}
	withElection := j.countRuns(jumpRun.hadElection)
	withLoss := j.countRuns(jumpRun.lostLock)
	elections := fmt.Sprintf("an election in %d of %d runs", withElection, len(j.Runs))
	losses := fmt.Sprintf("a lost lock in %d of %d runs", withLoss, len(j.Runs))
	burst := fmt.Sprintf("%s: a burst of %s clients", j.title(), count(set.JumpClients))
	return []goal{
		{title + ": no election", elections, withElection == 0, fmt.Sprintf("%s can unseat the leader (%s)", burst, elections)},
		{title + ": no lost lock", losses, withLoss == 0, fmt.Sprintf("%s can cost locks (%s)", burst, losses)},
	}
}

// collapsed reports whether more than a tenth of the clients were stalled.
func (p point) collapsed() bool { return p.Stalled > p.Clients/10 }

// goal evaluates a recovery. A cluster that had collapsed before the fault fails, because its rate would be trivial to
// regain. best is the best rate of the sweep, or 0 if it is unknown.
func (r recovery) goal(set settings, best float64) goal {
	g := goal{text: fmt.Sprintf("%s: %.0f%% of the rate within %v of the first new grant", set.faultTitle(r.Fault), 100*recoveryShare, recoveryLimit)}
	switch {
	case !r.Finished:
		return unfinished(set.faultTitle(r.Fault))
	case r.Before.collapsed() || r.Before.Rate < rateShare/2*best:
		g.measured = fmt.Sprintf("collapsed before the fault: %s cycles/s, %s clients stalled", stat.Figure(r.Before.Rate), count(r.Before.Stalled))
	case r.Recovered == nil:
		g.measured = fmt.Sprintf("no recovery within %v", set.Observe)
	default:
		g.measured = fmt.Sprintf("%s; first new grant after %s", seconds(r.Recovered), seconds(r.FirstGrant))
		g.met = *r.Recovered <= recoveryLimit
	}
	g.limit = fmt.Sprintf("%s: throughput is slow to recover (%s)", set.faultTitle(r.Fault), g.measured)
	return g
}
