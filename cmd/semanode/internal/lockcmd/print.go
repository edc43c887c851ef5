package lockcmd

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/text/escape"
)

// infoJSON is the JSON form of a lock. Unknown times are omitted. The caller's token and another
// holder's have different keys, so that a script cannot mistake one for the other.
type infoJSON struct {
	Status      string       `json:"status"`
	Name        string       `json:"name"`
	Owner       string       `json:"owner"`
	Timeout     string       `json:"timeout"`
	Token       string       `json:"token,omitempty"`       // the caller's; a string, because a uint64 does not fit a JavaScript number
	HolderToken string       `json:"holderToken,omitempty"` // another holder's, or that of a lock that has ended
	Slots       []int        `json:"slots,omitempty"`       // the caller's
	Fence       string       `json:"fence,omitempty"`       // the caller's
	Finished    bool         `json:"finished,omitempty"`    // released, but held until expiresAt
	Expired     bool         `json:"expired,omitempty"`     // past its deadline, but not reclaimed yet
	ExpiresAt   time.Time    `json:"expiresAt,omitzero"`
	CreatedAt   time.Time    `json:"createdAt,omitzero"`
	UpdatedAt   time.Time    `json:"updatedAt,omitzero"`
	Holding     int          `json:"holding,omitempty"` // number of holders
	Holders     []holderJSON `json:"holders,omitempty"` // one page of the holders
	Waiting     int          `json:"waiting"`
	Line        []waiterJSON `json:"line,omitempty"` // the head of the queue

	// See [sema.Info.PermitUsage].
	PermitsInUse int `json:"permitsInUse,omitempty"`
	PermitLimit  int `json:"permitLimit,omitempty"`
}

type holderJSON struct {
	Owner   string `json:"owner"`
	Token   string `json:"token"`
	Timeout string `json:"timeout"`
	output.TermsJSON
	Slots     []int     `json:"slots,omitempty"`
	Finished  bool      `json:"finished,omitempty"`
	Expired   bool      `json:"expired,omitempty"`
	ExpiresAt time.Time `json:"expiresAt"`
	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
}

type waiterJSON struct {
	Position int       `json:"position"`
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since"`
	output.TermsJSON
}

// A description holds what is printed about one lock.
type description struct {
	info    sema.Info
	holders []sema.Info // one page of the holders
	line    []sema.Ticket
	// nextAfter is the token for --holders-after if more holders may follow, and otherwise 0.
	nextAfter uint64
	// detailed includes permits, slots and holders even for an exclusive lock. By default they are
	// omitted, so that the output stays as it was before locks could have several holders.
	detailed bool
}

func (s description) full() bool {
	return s.detailed || s.info.Sharing() != (sema.Sharing{}) ||
		slices.ContainsFunc(s.line, func(t sema.Ticket) bool { return t.Terms != (sema.Terms{}) })
}

// holding returns the number of holders, or 0 if the lock is no longer held.
func (s description) holding() int {
	if s.info.Token == 0 || s.info.Status == sema.ForcedReleased {
		return 0
	}
	return max(1, s.info.Sharing().Holders)
}

// permitUsage returns how many permits are in use, such as "3 of 4". It returns "" for a lock without several
// permits, and if the node does not report the usage.
func (s description) permitUsage() string {
	inUse, limit := s.info.PermitUsage()
	if limit <= 1 || s.holding() == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d", inUse, limit)
}

func (s description) anyExpired() bool {
	return s.info.Expired || slices.ContainsFunc(s.holders, func(h sema.Info) bool { return h.Expired })
}

func (s description) toJSON() infoJSON {
	info, full := s.info, s.full()
	out := infoJSON{
		Status:    info.Status.String(),
		Name:      info.Name,
		Owner:     info.Owner,
		Timeout:   info.Timeout.String(),
		Finished:  info.Sharing().Finished,
		Expired:   s.holding() > 0 && info.Expired,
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
		if out.Holding = s.holding(); out.Holding > 0 {
			out.PermitsInUse, out.PermitLimit = info.PermitUsage()
		}
		for _, h := range s.holders {
			out.Holders = append(out.Holders,
				holderJSON{h.Owner, strconv.FormatUint(h.Token, 10), h.Timeout.String(), output.TermsToJSON(h.Sharing().Terms),
					h.Slots(), h.Sharing().Finished, h.Expired, h.ExpiresAt.UTC(), h.CreatedAt.UTC(), h.UpdatedAt.UTC()})
		}
	}
	for _, t := range s.line {
		place := waiterJSON{Position: t.Position, Owner: t.Owner, Since: t.Since.UTC()}
		if full {
			place.TermsJSON = output.TermsToJSON(t.Terms)
		}
		out.Line = append(out.Line, place)
	}
	return out
}

func printInfo(p output.Printer, info sema.Info) error {
	return printDescription(p, description{info: info})
}

// printDescription prints a lock with its holders and waiters.
func printDescription(p output.Printer, s description) error {
	if p.JSON {
		return p.Encode(s.toJSON())
	}
	info, full := s.info, s.full() && s.info.Token != 0
	t := p.Table()
	t.Row("status:", info.Status.String())
	t.Row("name:", info.Name)
	if info.Owner != "" || info.Token != 0 {
		t.Row("owner:", info.Owner)
		t.Row("timeout:", info.Timeout.String())
	}
	if info.Token != 0 {
		label := "holder's token:" // distinguishes it from the caller's token, as in infoJSON
		if info.Status == sema.Acquired {
			label = "token:"
		}
		t.Row(label, strconv.FormatUint(info.Token, 10))
	}
	if full {
		t.Row("terms:", output.Terms(info.Sharing().Terms))
		if slots := output.Slots(info); slots != "" {
			t.Row("slots:", slots)
		}
		if info.Status == sema.Acquired {
			t.Row("fence:", info.Fence())
		}
	}
	if !info.ExpiresAt.IsZero() {
		t.Row("expires:", expiry(info))
	}
	if !info.CreatedAt.IsZero() {
		t.Row("created:", output.Time(info.CreatedAt))
	}
	if !info.UpdatedAt.IsZero() {
		t.Row("updated:", output.Time(info.UpdatedAt))
	}
	if info.Expired && s.holding() > 0 {
		t.Row("state:", "expired, not yet reclaimed")
	}
	if usage := s.permitUsage(); usage != "" {
		t.Row("in use:", usage+" permits")
	}
	if full && (s.detailed || s.holding() > 1) {
		t.Row("holding:", strconv.Itoa(s.holding()))
		for _, h := range s.holders {
			t.Row("  "+strconv.FormatUint(h.Token, 10), describeHolder(h))
		}
		if s.nextAfter != 0 {
			t.Row("  more:", fmt.Sprintf("--holders-after %d", s.nextAfter))
		}
	}
	if info.Waiting > 0 {
		t.Row("waiting:", strconv.Itoa(info.Waiting))
	}
	for _, ticket := range s.line {
		text := escape.Field(ticket.Owner) + ", since " + output.Time(ticket.Since)
		if s.full() {
			text += ", " + output.Terms(ticket.Terms)
		}
		t.Row(fmt.Sprintf("  %d.", ticket.Position), text)
	}
	return t.Flush()
}

// describeHolder returns a holder's owner, permits and deadline.
func describeHolder(h sema.Info) string {
	text := escape.Field(h.Owner) + ", " + output.Terms(h.Sharing().Terms)
	switch slots := h.Slots(); len(slots) {
	case 0:
	case 1:
		text += ", slot " + output.Slots(h)
	default:
		text += ", slots " + output.Slots(h)
	}
	switch {
	case h.Expired:
		return text + ", expired at " + output.Time(h.ExpiresAt)
	case h.Sharing().Finished:
		return text + ", " + expiry(h)
	}
	return text + ", until " + expiry(h)
}

// printList prints one row for each lock, followed by rows for its other holders and its waiters.
func printList(p output.Printer, semaphores []description) error {
	if p.JSON {
		all := make([]infoJSON, len(semaphores)) // encodes as [] rather than null when empty
		for i, s := range semaphores {
			all[i] = s.toJSON()
		}
		return p.Encode(map[string]any{"semaphores": all})
	}
	// The optional columns come last, and only if some row needs them, so that the others keep their positions.
	full := slices.ContainsFunc(semaphores, description.full)
	permits := slices.ContainsFunc(semaphores, func(s description) bool { return s.permitUsage() != "" })
	expired := slices.ContainsFunc(semaphores, description.anyExpired)
	t := p.Table()
	add := func(r listRow) {
		cells := []string{r.name, r.owner, r.token, r.timeout, r.expires, r.waiting}
		if full {
			cells = append(cells, r.terms, r.slots)
		}
		if permits {
			cells = append(cells, r.used)
		}
		if expired {
			cells = append(cells, r.state)
		}
		t.Row(cells...)
	}
	add(listRow{"NAME", "OWNER", "TOKEN", "TIMEOUT", "EXPIRES", "WAITING", "TERMS", "SLOTS", "USED", "STATE"})
	for _, s := range semaphores {
		first := holderRow(s.info.Name, s.info)
		first.waiting, first.used = strconv.Itoa(s.info.Waiting), s.permitUsage()
		add(first)
		shown := 1
		for _, h := range s.holders {
			if h.Token != s.info.Token {
				add(holderRow("  and", h))
				shown++
			}
		}
		if more := s.holding() - shown; more > 0 {
			add(listRow{name: "  and", owner: output.Count(more, "other")})
		}
		for _, ticket := range s.line {
			add(listRow{name: fmt.Sprintf("  %d.", ticket.Position), owner: ticket.Owner,
				waiting: "since " + output.Time(ticket.Since), terms: output.Terms(ticket.Terms)})
		}
	}
	return t.Flush()
}

type listRow struct{ name, owner, token, timeout, expires, waiting, terms, slots, used, state string }

func holderRow(name string, h sema.Info) listRow {
	r := listRow{name: name, owner: h.Owner, token: strconv.FormatUint(h.Token, 10), timeout: h.Timeout.String(),
		expires: expiry(h), terms: output.Terms(h.Sharing().Terms), slots: output.Slots(h)}
	if h.Expired {
		r.state = "expired"
	}
	return r
}

// expiry describes when a lock expires unless it is renewed.
func expiry(info sema.Info) string {
	if info.Sharing().Finished {
		return "finished, kept until " + output.Time(info.ExpiresAt)
	}
	return output.Time(info.ExpiresAt)
}

// heldBy describes the holder of a lock, and how many others there are.
func heldBy(info sema.Info) string {
	s := info.Sharing()
	switch {
	case s.Finished:
		return fmt.Sprintf("%q was released by %s, but its minimum hold time lasts until %s",
			info.Name, escape.Field(info.Owner), output.Time(info.ExpiresAt))
	case s.Holders > 1:
		return fmt.Sprintf("%q is held by %s since %s, and by %d more", info.Name,
			escape.Field(info.Owner), output.Time(info.CreatedAt), s.Holders-1)
	}
	return fmt.Sprintf("%q is held by %s since %s", info.Name, escape.Field(info.Owner), output.Time(info.CreatedAt))
}
