package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/escape"
)

// infoJSON is a hold as JSON. Unknown times are left out. The name of the field says whose token it
// has, so that a script that looks for its own never takes somebody else's.
type infoJSON struct {
	Status      string       `json:"status"`
	Name        string       `json:"name"`
	Owner       string       `json:"owner"`
	Timeout     string       `json:"timeout"`
	Token       string       `json:"token,omitempty"`       // the caller's; as a string, since a uint64 does not fit into a JavaScript number
	HolderToken string       `json:"holderToken,omitempty"` // somebody else's, or that of a hold that has ended
	Slots       []int        `json:"slots,omitempty"`       // the caller's
	Fence       string       `json:"fence,omitempty"`       // the caller's
	Finished    bool         `json:"finished,omitempty"`    // released, and kept until expiresAt
	ExpiresAt   time.Time    `json:"expiresAt,omitzero"`
	CreatedAt   time.Time    `json:"createdAt,omitzero"`
	UpdatedAt   time.Time    `json:"updatedAt,omitzero"`
	Holding     int          `json:"holding,omitempty"` // how many hold
	Holders     []holderJSON `json:"holders,omitempty"` // some of them
	Waiting     int          `json:"waiting"`
	Line        []waiter     `json:"line,omitempty"` // the first of them
}

// holderJSON is one of those who hold.
type holderJSON struct {
	Owner   string `json:"owner"`
	Token   string `json:"token"`
	Timeout string `json:"timeout"`
	termsJSON
	Slots     []int     `json:"slots,omitempty"`
	Finished  bool      `json:"finished,omitempty"`
	ExpiresAt time.Time `json:"expiresAt"`
	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
}

// waiter is a place in line as JSON.
type waiter struct {
	Position int       `json:"position"`
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since"`
	termsJSON
}

// termsJSON says how many permits somebody takes, and how many in all they tolerate.
type termsJSON struct {
	Weight  int    `json:"weight,omitempty"`
	Permits int    `json:"permits,omitempty"` // none if shared
	Shared  bool   `json:"shared,omitempty"`
	AtLeast string `json:"atLeast,omitempty"`
}

func termsToJSON(t sema.Terms) termsJSON {
	out := termsJSON{Weight: max(1, t.Weight), Shared: t.Shared}
	if !t.Shared {
		out.Permits = max(1, t.Permits)
	}
	if t.AtLeast != 0 {
		out.AtLeast = t.AtLeast.String()
	}
	return out
}

// description is what there is to print of a semaphore.
type description struct {
	info    sema.Info
	holders []sema.Info // some of those who hold
	line    []sema.Ticket
	// goOnAfter, unless 0, is the last token of a page of holders that others may follow.
	goOnAfter uint64
	// inFull is true if an exclusive lock is described like any other hold. Without it, programs see what they saw
	// when there was nothing else.
	inFull bool
}

func (s description) full() bool {
	return s.inFull || s.info.Sharing() != (sema.Sharing{}) ||
		slices.ContainsFunc(s.line, func(t sema.Ticket) bool { return t.Terms != (sema.Terms{}) })
}

// holding returns how many hold, 0 if the hold has ended.
func (s description) holding() int {
	if s.info.Token == 0 || s.info.Status == sema.ForcedReleased {
		return 0
	}
	return max(1, s.info.Sharing().Holders)
}

func (s description) toJSON() infoJSON {
	info, full := s.info, s.full()
	out := infoJSON{
		Status:    info.Status.String(),
		Name:      info.Name,
		Owner:     info.Owner,
		Timeout:   info.Timeout.String(),
		Finished:  info.Sharing().Finished,
		ExpiresAt: info.ExpiresAt.UTC(),
		CreatedAt: info.CreatedAt.UTC(),
		UpdatedAt: info.UpdatedAt.UTC(),
		Waiting:   info.Waiting,
	}
	switch token := strconv.FormatUint(info.Token, 10); {
	case info.Status == sema.Acquired:
		if out.Token = token; full {
			out.Slots, out.Fence = info.Slots(), info.Fence()
		}
	case info.Token != 0:
		out.HolderToken = token
	}
	if full {
		out.Holding = s.holding()
		for _, h := range s.holders {
			out.Holders = append(out.Holders, holderJSON{h.Owner, strconv.FormatUint(h.Token, 10), h.Timeout.String(), termsToJSON(h.Sharing().Terms),
				h.Slots(), h.Sharing().Finished, h.ExpiresAt.UTC(), h.CreatedAt.UTC(), h.UpdatedAt.UTC()})
		}
	}
	for _, t := range s.line {
		place := waiter{Position: t.Position, Owner: t.Owner, Since: t.Since.UTC()}
		if full {
			place.termsJSON = termsToJSON(t.Terms)
		}
		out.Line = append(out.Line, place)
	}
	return out
}

// info prints one hold, or that there is none.
func (p printer) info(info sema.Info) error { return p.describe(description{info: info}) }

// describe prints who holds a semaphore, and who waits for it.
func (p printer) describe(s description) error {
	if p.json {
		return p.encode(s.toJSON())
	}
	info, full := s.info, s.full() && s.info.Token != 0
	t := p.table()
	t.row("status:", info.Status.String())
	t.row("name:", info.Name)
	if info.Owner != "" || info.Token != 0 {
		t.row("owner:", info.Owner)
		t.row("timeout:", info.Timeout.String())
	}
	if info.Token != 0 {
		label := "holder's token:" // not the caller's, as in infoJSON
		if info.Status == sema.Acquired {
			label = "token:"
		}
		t.row(label, strconv.FormatUint(info.Token, 10))
	}
	if full {
		t.row("terms:", describeTerms(info.Sharing().Terms))
		if slots := slotsText(info); slots != "" {
			t.row("slots:", slots)
		}
		if info.Status == sema.Acquired {
			t.row("fence:", info.Fence())
		}
	}
	for _, at := range []struct {
		label string
		time  time.Time
		text  string
	}{{"expires:", info.ExpiresAt, until(info)}, {"created:", info.CreatedAt, stamp(info.CreatedAt)}, {"updated:", info.UpdatedAt, stamp(info.UpdatedAt)}} {
		if !at.time.IsZero() {
			t.row(at.label, at.text)
		}
	}
	if full && (s.inFull || s.holding() > 1) {
		t.row("holding:", strconv.Itoa(s.holding()))
		for _, h := range s.holders {
			t.row("  "+strconv.FormatUint(h.Token, 10), describeHolder(h))
		}
		if s.goOnAfter != 0 {
			t.row("  more:", fmt.Sprintf("--holders-after %d", s.goOnAfter))
		}
	}
	if info.Waiting > 0 {
		t.row("waiting:", strconv.Itoa(info.Waiting))
	}
	for _, ticket := range s.line {
		text := escape.Field(ticket.Owner) + ", since " + stamp(ticket.Since)
		if s.full() {
			text += ", " + describeTerms(ticket.Terms)
		}
		t.row(fmt.Sprintf("  %d.", ticket.Position), text)
	}
	return t.Flush()
}

// describeHolder says who holds how much, and until when.
func describeHolder(h sema.Info) string {
	text := escape.Field(h.Owner) + ", " + describeTerms(h.Sharing().Terms)
	switch slots := h.Slots(); len(slots) {
	case 0:
	case 1:
		text += ", slot " + slotsText(h)
	default:
		text += ", slots " + slotsText(h)
	}
	if h.Sharing().Finished {
		return text + ", " + until(h)
	}
	return text + ", until " + until(h)
}

// list prints semaphores: each with one hold in a line, then its other holders and its line of waiters.
func (p printer) list(semaphores []description) error {
	if p.json {
		all := make([]infoJSON, len(semaphores)) // [] if there are none, not null
		for i, s := range semaphores {
			all[i] = s.toJSON()
		}
		return p.encode(struct {
			Semaphores []infoJSON `json:"semaphores"`
		}{all})
	}
	full := slices.ContainsFunc(semaphores, description.full) // otherwise the columns would say nothing
	t := p.table()
	row := func(terms, slots string, cells ...string) {
		if full {
			cells = append(cells, terms, slots)
		}
		t.row(cells...)
	}
	row("TERMS", "SLOTS", "NAME", "OWNER", "TOKEN", "TIMEOUT", "EXPIRES", "WAITING")
	for _, s := range semaphores {
		hold := func(first string, h sema.Info, waiting string) {
			row(describeTerms(h.Sharing().Terms), slotsText(h), first, h.Owner, strconv.FormatUint(h.Token, 10), h.Timeout.String(), until(h), waiting)
		}
		hold(s.info.Name, s.info, strconv.Itoa(s.info.Waiting))
		told := 1
		for _, h := range s.holders {
			if h.Token != s.info.Token {
				hold("  and", h, "")
				told++
			}
		}
		if more := s.holding() - told; more > 0 {
			row("", "", "  and", counted(more, "other"), "", "", "", "")
		}
		for _, ticket := range s.line {
			row(describeTerms(ticket.Terms), "", fmt.Sprintf("  %d.", ticket.Position), ticket.Owner, "", "", "", "since "+stamp(ticket.Since))
		}
	}
	return t.Flush()
}
