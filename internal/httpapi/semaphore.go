package httpapi

import (
	"slices"
	"time"

	"github.com/semanode/sema"
)

// semaphoreJSON is who holds a name and who waits for it. There are no holders if it is free.
type semaphoreJSON struct {
	Name    string       `json:"name"`
	Holders []holderJSON `json:"holders"` // some of them, the oldest first
	Holding int          `json:"holding"` // how many hold
	Line    []ticketJSON `json:"line,omitempty"`
	Waiting int          `json:"waiting"` // how many wait
	// See [sema.Info.PermitUsage].
	PermitsInUse int `json:"permitsInUse,omitempty"`
	PermitLimit  int `json:"permitLimit,omitempty"`
}

// holderJSON is one of those who hold.
type holderJSON struct {
	Owner       string    `json:"owner"`
	HolderToken token     `json:"holderToken"`
	Timeout     duration  `json:"timeout"`
	ExpiresAt   time.Time `json:"expiresAt,omitzero"`
	CreatedAt   time.Time `json:"createdAt,omitzero"`
	UpdatedAt   time.Time `json:"updatedAt,omitzero"` // the last touch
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

// ticketJSON is a place in line.
type ticketJSON struct {
	Position int       `json:"position"` // 1 is next
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since"`
}

// semaphoreToJSON converts a semaphore to its JSON form.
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

// semaphoreOf returns what is known of a held semaphore from one of its holds. holders are some of all that it has, and
// may be empty if the hold is the only one.
func semaphoreOf(info sema.Info, holders []sema.Info, line []sema.Ticket) sema.Semaphore {
	if len(holders) == 0 {
		holders = []sema.Info{info}
	}
	holders = slices.Clone(holders)
	return sema.Semaphore{Name: info.Name, Holders: holders, Holding: max(1, info.Sharing().Holders), Line: line, Waiting: info.Waiting}
}
