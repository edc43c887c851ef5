package httpapi

import (
	"time"

	"github.com/semanode/sema"
)

// allToJSON converts each element of a slice. The result is not nil, so that it is encoded as an array.
func allToJSON[From, To any](from []From, convert func(From) To) []To {
	to := make([]To, len(from))
	for i, v := range from {
		to[i] = convert(v)
	}
	return to
}

// HistoryJSON is the JSON form of [sema.History].
type HistoryJSON struct {
	Records   []recordJSON  `json:"records"`
	Summaries []summaryJSON `json:"summaries"`
	Coverage  coverageJSON  `json:"coverage"`
	Next      string        `json:"next,omitempty"`
}

// HistoryToJSON converts a page of the history to its JSON form.
func HistoryToJSON(h sema.History) HistoryJSON {
	return HistoryJSON{allToJSON(h.Records, recordToJSON), allToJSON(h.Summaries, summaryToJSON), coverageToJSON(h.Coverage), h.Next}
}

type recordJSON struct {
	Parts        []partJSON `json:"parts"`
	Token        token      `json:"token"`
	Owner        string     `json:"owner"`
	Identity     string     `json:"identity,omitempty"`
	Waited       *duration  `json:"waited,omitempty"` // omitted if unknown
	GrantedAt    time.Time  `json:"grantedAt"`
	Duration     duration   `json:"duration"`
	End          string     `json:"end"`
	BlockedUntil time.Time  `json:"blockedUntil,omitzero"`
}

func recordToJSON(r sema.HistoryRecord) recordJSON {
	out := recordJSON{Token: token(r.Token), Owner: r.Owner, Identity: r.Identity, GrantedAt: r.GrantedAt.UTC(),
		Duration: duration(r.Duration), End: r.End.String(), BlockedUntil: r.BlockedUntil.UTC()}
	out.Parts = allToJSON(r.Parts, func(p sema.Part) partJSON {
		mode := p.Terms()
		return partJSON{Name: p.Name, Permits: mode.Permits, Weight: mode.Weight, Shared: mode.Shared}
	})
	if !r.WaitUnknown {
		out.Waited = (*duration)(&r.Waited)
	}
	return out
}

type usageJSON struct {
	Name    string   `json:"name"`
	Prefix  bool     `json:"prefix,omitempty"`
	Locks   uint64   `json:"locks"`
	Expired uint64   `json:"expired"`
	Waited  duration `json:"waited"`
	Held    duration `json:"held"`
}

func usageToJSON(u sema.Usage) usageJSON {
	return usageJSON{u.Name, u.Prefix, u.Locks, u.Expired, duration(u.Waited), duration(u.Held)}
}

type summaryJSON struct {
	usageJSON
	From       time.Time `json:"from"`
	To         time.Time `json:"to"`
	FirstToken token     `json:"firstToken"`
	LastToken  token     `json:"lastToken"`
	Owners     []string  `json:"owners"`
	MoreOwners bool      `json:"moreOwners,omitempty"`
}

func summaryToJSON(s sema.HistorySummary) summaryJSON {
	return summaryJSON{usageToJSON(s.Usage), s.From.UTC(), s.To.UTC(), token(s.FirstToken), token(s.LastToken),
		append([]string{}, s.Owners...), s.MoreOwners}
}

type coverageJSON struct {
	Node  string    `json:"node"`
	Gaps  []gapJSON `json:"gaps"`
	Rules []string  `json:"rules"`
}

type gapJSON struct {
	From       time.Time `json:"from,omitzero"`
	To         time.Time `json:"to"`
	Reason     string    `json:"reason"`
	RecordedBy string    `json:"recordedBy,omitempty"`
}

func coverageToJSON(c sema.HistoryCoverage) coverageJSON {
	gaps := allToJSON(c.Gaps, func(g sema.HistoryGap) gapJSON { return gapJSON{g.From.UTC(), g.To.UTC(), g.Reason, g.RecordedBy} })
	return coverageJSON{c.Node, gaps, append([]string{}, c.Rules...)}
}

// RankingJSON is the JSON form of [sema.Ranking].
type RankingJSON struct {
	Names       []rankedJSON `json:"names"`
	Approximate bool         `json:"approximate,omitempty"`
	Coverage    coverageJSON `json:"coverage"`
}

type rankedJSON struct {
	usageJSON
	FailedWaits uint64 `json:"failedWaits,omitempty"`
	Waiting     uint64 `json:"waiting,omitempty"`
}

// RankingToJSON converts a ranking to its JSON form.
func RankingToJSON(r sema.Ranking) RankingJSON {
	names := allToJSON(r.Names, func(u sema.Usage) rankedJSON { return rankedJSON{usageToJSON(u), u.FailedWaits, u.Waiting} })
	return RankingJSON{names, r.Approximate, coverageToJSON(r.Coverage)}
}

// DeadlockJSON is the JSON form of a suspected deadlock.
type DeadlockJSON struct {
	Since   time.Time            `json:"since"`
	Waiters []deadlockWaiterJSON `json:"waiters"`
	Message string               `json:"message"`
}

type deadlockWaiterJSON struct {
	Owner      string   `json:"owner"`
	Holds      []string `json:"holds"`
	WaitingFor string   `json:"waitingFor"`
}

// DeadlockToJSON converts a suspected deadlock to its JSON form.
func DeadlockToJSON(d sema.Deadlock) DeadlockJSON {
	waiters := allToJSON(d.Waiters, func(w sema.DeadlockWaiter) deadlockWaiterJSON {
		return deadlockWaiterJSON{w.Owner, append([]string{}, w.Holds...), w.WaitingFor}
	})
	return DeadlockJSON{d.Since.UTC(), waiters, d.String()}
}
