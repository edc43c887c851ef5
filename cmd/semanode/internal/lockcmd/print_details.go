package lockcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/text/escape"
)

// This file formats cutoffs, the names of a multi-lock, and reservations.

type cutoffJSON struct {
	Reason       string    `json:"reason"` // "maximum" or "revoked"
	At           time.Time `json:"at"`
	RenewableFor string    `json:"renewableFor"`
}

// cutoffToJSON returns nil if the lock has no cutoff.
func cutoffToJSON(info sema.Info) *cutoffJSON {
	c := info.Cutoff()
	if c.Reason == 0 {
		return nil
	}
	return &cutoffJSON{c.Reason.String(), c.At.UTC(), c.In.Round(time.Millisecond).String()}
}

// describeCutoff returns why and when renewals end, or "" if they do not.
func describeCutoff(p output.Printer, info sema.Info) string {
	c := info.Cutoff()
	if c.Reason == 0 {
		return ""
	}
	why := "revoked"
	if c.Reason == sema.MaxHoldTime {
		why = "maximum hold time"
	}
	if c.In == 0 {
		return why + ", renewals ended at " + p.Time(c.At)
	}
	return why + ", renewals end at " + p.Time(c.At)
}

// partJSON is the JSON form of a further name of a multi-lock.
type partJSON struct {
	Name string `json:"name"`
	output.TermsJSON
	Slots []int  `json:"slots,omitempty"` // the caller's
	Fence string `json:"fence,omitempty"` // the caller's
}

func alsoToJSON(info sema.Info) (parts []partJSON) {
	for _, p := range info.Parts()[1:] {
		parts = append(parts, partJSON{p.Name, output.TermsToJSON(p.Terms()), p.Slots, p.Fence})
	}
	return parts
}

// describePart returns a name of a multi-lock and its mode, with its slots and fence if they are known.
func describePart(p sema.HeldPart) string {
	text := escape.Quote(p.Name) + ", " + output.Terms(p.Terms()) + describeSlots(p.Slots)
	if p.Fence != "" {
		text += ", fence " + p.Fence
	}
	return text
}

// describeSlots returns a phrase such as ", slots 0,3", or "" if there are none.
func describeSlots(slots []int) string {
	switch len(slots) {
	case 0:
		return ""
	case 1:
		return ", slot " + output.JoinSlots(slots)
	}
	return ", slots " + output.JoinSlots(slots)
}

// quoteNames lists all names of a lock.
func quoteNames(info sema.Info) string { return quoteParts(info.Parts()) }

func quoteParts(parts []sema.HeldPart) string {
	var names []string
	for _, p := range parts {
		names = append(names, escape.Quote(p.Name))
	}
	return strings.Join(names, ", ")
}

// holderNotes returns phrases for a holder's cutoff and its other names, where it has them.
func holderNotes(p output.Printer, h sema.Info) (notes []string) {
	if cutoff := describeCutoff(p, h); cutoff != "" {
		notes = append(notes, cutoff)
	}
	if also := h.Parts()[1:]; len(also) > 0 {
		notes = append(notes, "also holds "+quoteParts(also))
	}
	return notes
}

// waiterNote returns a phrase for a waiter that is a multi-lock, and "" for any other.
func waiterNote(t sema.Ticket) string {
	if t.Names == 0 {
		return ""
	}
	return fmt.Sprintf("multi-lock of %d names", t.Names)
}

type reservationJSON struct {
	Owner      string    `json:"owner"`
	Since      time.Time `json:"since"`
	WaitingFor string    `json:"waitingFor"`
	output.TermsJSON
}

func reservedFor(owner, waitingFor string) string {
	return fmt.Sprintf("reserved for %s, who waits for %s", escape.Field(owner), escape.Quote(waitingFor))
}
