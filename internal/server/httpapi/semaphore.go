package httpapi

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// semaphoreJSON describes the holders, reservations and waiters of a name.
type semaphoreJSON struct {
	Name    string       `json:"name"`
	Holders []holderJSON `json:"holders"` // oldest first; may be truncated
	Holding int          `json:"holding"` // total number of holders
	Line    []ticketJSON `json:"line,omitempty"`
	Waiting int          `json:"waiting"` // total number of waiters
	// See [sema.Info.PermitUsage].
	PermitsInUse int `json:"permitsInUse,omitempty"`
	PermitLimit  int `json:"permitLimit,omitempty"`

	Limit *LimitJSON `json:"limit,omitempty"`

	Reservations []reservationJSON `json:"reservations,omitempty"` // oldest first; may be truncated
	Reserved     int               `json:"reserved,omitempty"`     // total number of reservations
}

type holderJSON struct {
	Owner       string    `json:"owner"`
	HolderToken token     `json:"holderToken"`
	Timeout     duration  `json:"timeout"`
	ExpiresAt   time.Time `json:"expiresAt,omitzero"`
	CreatedAt   time.Time `json:"createdAt,omitzero"`
	UpdatedAt   time.Time `json:"updatedAt,omitzero"` // last renewal
	Expired     bool      `json:"expired,omitempty"`  // past its deadline, but not reclaimed yet
	Permits     int       `json:"permits,omitempty"`
	Weight      int       `json:"weight,omitempty"`
	Shared      bool      `json:"shared,omitempty"`
	AtLeast     duration  `json:"atLeast,omitempty"`
	Finished    bool      `json:"finished,omitempty"` // released, and kept until expiresAt
	Slots       []int     `json:"slots,omitempty"`
	Fence       string    `json:"fence,omitempty"`

	AtMost duration    `json:"atMost,omitempty"`
	Also   []partJSON  `json:"also,omitempty"`
	Cutoff *cutoffJSON `json:"cutoff,omitempty"`

	NeverExpires bool `json:"neverExpires,omitempty"` // the lock has no TTL
}

func holderToJSON(info sema.Info) holderJSON {
	sharing := info.Sharing()
	return holderJSON{
		Owner: info.Owner, HolderToken: token(info.Token), Timeout: duration(info.Timeout),
		ExpiresAt: info.ExpiresAt.UTC(), CreatedAt: info.CreatedAt.UTC(), UpdatedAt: info.UpdatedAt.UTC(), Expired: info.Expired,
		Permits: sharing.Permits, Weight: sharing.Weight, Shared: sharing.Shared, AtLeast: duration(sharing.AtLeast),
		Finished: sharing.Finished, Slots: info.Slots(), Fence: info.Fence(),
		AtMost: duration(sharing.AtMost), Also: partsToJSON(info), Cutoff: cutoffToJSON(info),
		NeverExpires: wire.NeverExpires(info),
	}
}

type ticketJSON struct {
	Position int       `json:"position"` // 1 is next
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since"`
	Names    int       `json:"names,omitempty"` // number of names of a multi-lock
	Permits  int       `json:"permits,omitempty"`
	Weight   int       `json:"weight,omitempty"`
	Shared   bool      `json:"shared,omitempty"`

	Also []partJSON `json:"also,omitempty"` // see [sema.Ticket]
}

func ticketToJSON(t sema.Ticket) ticketJSON {
	out := ticketJSON{Position: t.Position, Owner: t.Owner, Since: t.Since.UTC(), Names: t.Names,
		Permits: t.Terms.Permits, Weight: t.Terms.Weight, Shared: t.Terms.Shared}
	for p := range t.Also.All() {
		out.Also = append(out.Also, partJSON{Name: p.Name, Permits: p.Permits, Weight: p.Weight, Shared: p.Shared})
	}
	return out
}

// reservationJSON describes a [sema.Reservation].
type reservationJSON struct {
	Owner      string    `json:"owner"`
	Since      time.Time `json:"since"`
	WaitingFor string    `json:"waitingFor"`
	Permits    int       `json:"permits,omitempty"`
	Weight     int       `json:"weight,omitempty"`
	Shared     bool      `json:"shared,omitempty"`
	AtLeast    duration  `json:"atLeast,omitempty"`
	AtMost     duration  `json:"atMost,omitempty"`
}

func reservationToJSON(r sema.Reservation) reservationJSON {
	return reservationJSON{Owner: r.Owner, Since: r.Since.UTC(), WaitingFor: r.WaitingFor,
		Permits: r.Terms.Permits, Weight: r.Terms.Weight, Shared: r.Terms.Shared,
		AtLeast: duration(r.Terms.AtLeast), AtMost: duration(r.Terms.AtMost)}
}

// SemaphoreToJSON converts a semaphore to the value that the HTTP API encodes as JSON.
func SemaphoreToJSON(s sema.Semaphore) any { return semaphoreToJSON(s) }

func semaphoreToJSON(s sema.Semaphore) semaphoreJSON {
	out := semaphoreJSON{Name: s.Name, Holders: []holderJSON{}, Holding: s.Holding, Waiting: s.Waiting, Reserved: s.Reserved,
		Limit: LimitToJSON(s.Limit)}
	if len(s.Holders) > 0 {
		out.PermitsInUse, out.PermitLimit = s.Holders[0].PermitUsage()
	}
	for _, h := range s.Holders {
		out.Holders = append(out.Holders, holderToJSON(h))
	}
	for _, t := range s.Line {
		out.Line = append(out.Line, ticketToJSON(t))
	}
	for _, r := range s.Reservations {
		out.Reservations = append(out.Reservations, reservationToJSON(r))
	}
	return out
}

// semaphoreOf describes a semaphore without its reservations, given the Info from a get or list. holders may be a
// truncated list, and may be empty if info is the only holder.
func semaphoreOf(info sema.Info, holders []sema.Info, line []sema.Ticket) sema.Semaphore {
	if info.Token == 0 { // no holder
		return sema.Semaphore{Name: info.Name, Line: line, Waiting: info.Waiting, Limit: info.Limit()}
	}
	if len(holders) == 0 {
		holders = []sema.Info{info}
	}
	return sema.Semaphore{Name: info.Name, Holders: holders, Holding: max(1, info.Sharing().Holders), Line: line, Waiting: info.Waiting,
		Limit: info.Limit()}
}
