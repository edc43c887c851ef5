package httpapi

import (
	"time"

	"github.com/semanode/sema"
)

// semaphoreJSON describes the holders and waiters of a name. Holders is empty if the semaphore is free.
type semaphoreJSON struct {
	Name    string       `json:"name"`
	Holders []holderJSON `json:"holders"` // oldest first; may be truncated
	Holding int          `json:"holding"` // total number of holders
	Line    []ticketJSON `json:"line,omitempty"`
	Waiting int          `json:"waiting"` // total number of waiters
	// See [sema.Info.PermitUsage].
	PermitsInUse int `json:"permitsInUse,omitempty"`
	PermitLimit  int `json:"permitLimit,omitempty"`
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
}

func holderToJSON(info sema.Info) holderJSON {
	sharing := info.Sharing()
	return holderJSON{
		Owner: info.Owner, HolderToken: token(info.Token), Timeout: duration(info.Timeout),
		ExpiresAt: info.ExpiresAt.UTC(), CreatedAt: info.CreatedAt.UTC(), UpdatedAt: info.UpdatedAt.UTC(), Expired: info.Expired,
		Permits: sharing.Permits, Weight: sharing.Weight, Shared: sharing.Shared, AtLeast: duration(sharing.AtLeast),
		Finished: sharing.Finished, Slots: info.Slots(), Fence: info.Fence(),
	}
}

type ticketJSON struct {
	Position int       `json:"position"` // 1 is next
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since"`
}

// SemaphoreToJSON converts a semaphore to the value that the HTTP API encodes as JSON.
func SemaphoreToJSON(s sema.Semaphore) any { return semaphoreToJSON(s) }

func semaphoreToJSON(s sema.Semaphore) semaphoreJSON {
	out := semaphoreJSON{Name: s.Name, Holders: []holderJSON{}, Holding: s.Holding, Waiting: s.Waiting}
	if len(s.Holders) > 0 {
		out.PermitsInUse, out.PermitLimit = s.Holders[0].PermitUsage()
	}
	for _, h := range s.Holders {
		out.Holders = append(out.Holders, holderToJSON(h))
	}
	for _, t := range s.Line {
		out.Line = append(out.Line, ticketJSON{t.Position, t.Owner, t.Since.UTC()})
	}
	return out
}

// semaphoreOf describes a held semaphore, given one of its locks. holders may be a truncated list, and
// may be empty if info is the only holder.
func semaphoreOf(info sema.Info, holders []sema.Info, line []sema.Ticket) sema.Semaphore {
	if len(holders) == 0 {
		holders = []sema.Info{info}
	}
	return sema.Semaphore{Name: info.Name, Holders: holders, Holding: max(1, info.Sharing().Holders), Line: line, Waiting: info.Waiting}
}
