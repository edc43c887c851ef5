package wire

import (
	"math"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// convertAll converts each element of a slice. It returns nil for an empty slice.
func convertAll[From, To any](from []From, convert func(From) To) []To {
	if len(from) == 0 {
		return nil
	}
	to := make([]To, len(from))
	for i, v := range from {
		to[i] = convert(v)
	}
	return to
}

// enumFromWire maps an out-of-range number to an unknown value, so that it cannot wrap around to a known one.
func enumFromWire[To ~uint8, From ~int32](n From) To { return To(min(uint32(n), math.MaxUint8)) }

func filterToWire(r HistoryRequest) *semav1.HistoryFilter {
	return &semav1.HistoryFilter{Prefix: r.Prefix, Exact: r.Exact, Since: timeToWire(r.Since), Until: timeToWire(r.Until),
		Token: r.Token, Owner: r.Owner, Within: r.Within}
}

func filterFromWire(m *semav1.HistoryFilter, limit uint32, stale bool, minIndex uint64) HistoryRequest {
	return HistoryRequest{Within: m.GetWithin(), MinIndex: minIndex, HistoryQuery: sema.HistoryQuery{Prefix: m.GetPrefix(), Exact: m.GetExact(),
		Since: timeFromWire(m.GetSince()), Until: timeFromWire(m.GetUntil()), Token: m.GetToken(), Owner: m.GetOwner(),
		Limit: countFromWire(limit), Stale: stale}}
}

// HistoryRequestToWire converts a request to its protobuf message.
func HistoryRequestToWire(r HistoryRequest) *semav1.HistoryRequest {
	return &semav1.HistoryRequest{Filter: filterToWire(r), PageSize: uint32(r.Limit), PageToken: r.After, Stale: r.Stale,
		MinIndex: r.MinIndex}
}

// HistoryRequestFromWire is the inverse of [HistoryRequestToWire].
func HistoryRequestFromWire(m *semav1.HistoryRequest) HistoryRequest {
	r := filterFromWire(m.GetFilter(), m.GetPageSize(), m.GetStale(), m.GetMinIndex())
	r.After = m.GetPageToken()
	return r
}

// RankRequestToWire converts a request to its protobuf message.
func RankRequestToWire(r RankRequest) *semav1.RankRequest {
	return &semav1.RankRequest{Filter: filterToWire(r.HistoryRequest), By: semav1.RankBy(r.By), Limit: uint32(r.Limit), Stale: r.Stale,
		MinIndex: r.MinIndex}
}

// RankRequestFromWire is the inverse of [RankRequestToWire].
func RankRequestFromWire(m *semav1.RankRequest) RankRequest {
	return RankRequest{filterFromWire(m.GetFilter(), m.GetLimit(), m.GetStale(), m.GetMinIndex()), enumFromWire[sema.RankBy](m.GetBy())}
}

// HistoryToWire converts a page of the history to its protobuf message.
func HistoryToWire(h sema.History) *semav1.HistoryResponse {
	return &semav1.HistoryResponse{Records: convertAll(h.Records, recordToWire), Summaries: convertAll(h.Summaries, summaryToWire),
		Coverage: coverageToWire(h.Coverage), NextPageToken: h.Next}
}

// HistoryFromWire is the inverse of [HistoryToWire].
func HistoryFromWire(m *semav1.HistoryResponse) sema.History {
	return sema.History{Records: convertAll(m.GetRecords(), recordFromWire), Summaries: convertAll(m.GetSummaries(), summaryFromWire),
		Coverage: coverageFromWire(m.GetCoverage()), Next: m.GetNextPageToken()}
}

// RankingToWire converts a ranking to its protobuf message.
func RankingToWire(r sema.Ranking) *semav1.RankResponse {
	return &semav1.RankResponse{Names: convertAll(r.Names, usageToWire), Approximate: r.Approximate, Coverage: coverageToWire(r.Coverage)}
}

// RankingFromWire is the inverse of [RankingToWire].
func RankingFromWire(m *semav1.RankResponse) sema.Ranking {
	return sema.Ranking{Names: convertAll(m.GetNames(), usageFromWire), Approximate: m.GetApproximate(),
		Coverage: coverageFromWire(m.GetCoverage())}
}

func recordToWire(r sema.HistoryRecord) *semav1.HistoryRecord {
	m := &semav1.HistoryRecord{Parts: convertAll(r.Parts, partToWire), Token: r.Token, Owner: r.Owner, Identity: r.Identity,
		GrantedAt: timeToWire(r.GrantedAt), Duration: optionalDuration(r.Duration), End: semav1.EndCause(r.End),
		BlockedUntil: timeToWire(r.BlockedUntil)}
	if !r.WaitUnknown {
		m.Waited = durationpb.New(r.Waited)
	}
	return m
}

func recordFromWire(m *semav1.HistoryRecord) sema.HistoryRecord {
	return sema.HistoryRecord{Parts: convertAll(m.GetParts(), partFromWire), Token: m.GetToken(), Owner: m.GetOwner(),
		Identity: m.GetIdentity(), Waited: m.GetWaited().AsDuration(), WaitUnknown: m.GetWaited() == nil,
		GrantedAt: timeFromWire(m.GetGrantedAt()), Duration: m.GetDuration().AsDuration(), End: enumFromWire[sema.EndCause](m.GetEnd()),
		BlockedUntil: timeFromWire(m.GetBlockedUntil())}
}

func usageToWire(u sema.Usage) *semav1.Usage {
	return &semav1.Usage{Name: u.Name, Prefix: u.Prefix, Locks: u.Locks, Expired: u.Expired,
		Waited: optionalDuration(u.Waited), Held: optionalDuration(u.Held), FailedWaits: u.FailedWaits, Waiting: u.Waiting}
}

func usageFromWire(m *semav1.Usage) sema.Usage {
	return sema.Usage{Name: m.GetName(), Prefix: m.GetPrefix(), Locks: m.GetLocks(), Expired: m.GetExpired(),
		Waited: m.GetWaited().AsDuration(), Held: m.GetHeld().AsDuration(), FailedWaits: m.GetFailedWaits(), Waiting: m.GetWaiting()}
}

func summaryToWire(s sema.HistorySummary) *semav1.HistorySummary {
	return &semav1.HistorySummary{Usage: usageToWire(s.Usage), From: timeToWire(s.From), To: timeToWire(s.To),
		FirstToken: s.FirstToken, LastToken: s.LastToken, Owners: s.Owners, MoreOwners: s.MoreOwners}
}

func summaryFromWire(m *semav1.HistorySummary) sema.HistorySummary {
	return sema.HistorySummary{Usage: usageFromWire(m.GetUsage()), From: timeFromWire(m.GetFrom()), To: timeFromWire(m.GetTo()),
		FirstToken: m.GetFirstToken(), LastToken: m.GetLastToken(), Owners: m.GetOwners(), MoreOwners: m.GetMoreOwners()}
}

func coverageToWire(c sema.HistoryCoverage) *semav1.HistoryCoverage {
	return &semav1.HistoryCoverage{Node: c.Node, Rules: c.Rules, Gaps: convertAll(c.Gaps, func(g sema.HistoryGap) *semav1.HistoryGap {
		return &semav1.HistoryGap{From: timeToWire(g.From), To: timeToWire(g.To), Reason: g.Reason, RecordedBy: g.RecordedBy}
	})}
}

func coverageFromWire(m *semav1.HistoryCoverage) sema.HistoryCoverage {
	return sema.HistoryCoverage{Node: m.GetNode(), Rules: m.GetRules(),
		Gaps: convertAll(m.GetGaps(), func(g *semav1.HistoryGap) sema.HistoryGap {
			return sema.HistoryGap{From: timeFromWire(g.GetFrom()), To: timeFromWire(g.GetTo()), Reason: g.GetReason(),
				RecordedBy: g.GetRecordedBy()}
		})}
}

// DeadlockToWire converts a deadlock to its protobuf message.
func DeadlockToWire(d sema.Deadlock) *semav1.Deadlock {
	return &semav1.Deadlock{Since: timeToWire(d.Since), Waiters: convertAll(d.Waiters, func(w sema.DeadlockWaiter) *semav1.DeadlockWaiter {
		return &semav1.DeadlockWaiter{Owner: w.Owner, Holds: w.Holds, WaitingFor: w.WaitingFor}
	})}
}

// DeadlockFromWire is the inverse of [DeadlockToWire].
func DeadlockFromWire(m *semav1.Deadlock) sema.Deadlock {
	return sema.Deadlock{Since: timeFromWire(m.GetSince()),
		Waiters: convertAll(m.GetWaiters(), func(w *semav1.DeadlockWaiter) sema.DeadlockWaiter {
			return sema.DeadlockWaiter{Owner: w.GetOwner(), Holds: w.GetHolds(), WaitingFor: w.GetWaitingFor()}
		})}
}

// DeadlocksToWire converts deadlocks to their protobuf messages.
func DeadlocksToWire(ds []sema.Deadlock) []*semav1.Deadlock { return convertAll(ds, DeadlockToWire) }

// DeadlocksFromWire is the inverse of [DeadlocksToWire].
func DeadlocksFromWire(ms []*semav1.Deadlock) []sema.Deadlock {
	return convertAll(ms, DeadlockFromWire)
}
