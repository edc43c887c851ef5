package wire

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Clients reject messages larger than MaxMessageBytes, so the functions in this file shorten the
// responses that can exceed it. They work on protobuf messages, which gives exact sizes.
//
// Every page makes progress. An Info takes at most about 55 kB, most of it for 10,000 slots,
// MaxPageSize tickets take about 360 kB, 100 reservations about 80 kB, and deadlocks at most 256 kB. A semaphore's
// Info, queue, reservations, deadlocks and first holder therefore always fit.

// pageBytes is the space for the items of a page. The rest of the message holds the page token and
// the few tags and lengths that are not counted with an item.
const pageBytes = MaxMessageBytes - 4*sema.MaxNameBytes

// itemBytes returns the size of m as an element of a repeated field.
func itemBytes(m proto.Message) int { return 1 + protowire.SizeBytes(proto.Size(m)) }

// fitHolders returns the longest prefix of holders that takes at most space bytes.
func fitHolders(holders []*semav1.Info, space int) []*semav1.Info {
	for i, h := range holders {
		if space -= itemBytes(h); space < 0 {
			return holders[:i]
		}
	}
	return holders
}

// FitGet drops the holders that do not fit in a message from the end of m.
func FitGet(m *semav1.GetResponse) {
	holders := m.GetHolders()
	if len(holders) <= 1 {
		return
	}
	m.Holders = nil
	m.Holders = fitHolders(holders, pageBytes-proto.Size(m))
	m.Truncated = m.GetTruncated() || len(m.GetHolders()) < len(holders)
}

// FitList moves the semaphores that do not fit in a message to the next page. If the first one does
// not fit by itself, it keeps fewer of its holders.
func FitList(m *semav1.ListResponse) {
	if certainlyFits(m) {
		return
	}
	space := pageBytes
	// The elements of m.Lines, m.Holders and m.Reservations that belong to the infos so far.
	lines := 0
	holders := 0
	reserved := 0
	for i, info := range m.GetInfos() {
		space -= itemBytes(info)
		nextLines := lines
		nextHolders := holders
		nextReserved := reserved
		if lines < len(m.GetLines()) && m.Lines[lines].GetName() == info.GetName() {
			space -= itemBytes(m.Lines[lines])
			nextLines++
		}
		if reserved < len(m.GetReservations()) && m.Reservations[reserved].GetName() == info.GetName() {
			space -= itemBytes(m.Reservations[reserved])
			nextReserved++
		}
		if holders < len(m.GetHolders()) && m.Holders[holders].GetName() == info.GetName() {
			if i == 0 {
				m.Holders[0].Infos = fitHolders(m.Holders[0].GetInfos(), space)
			}
			space -= itemBytes(m.Holders[holders])
			nextHolders++
		}
		if space < 0 && i > 0 {
			m.Infos = m.Infos[:i]
			m.Lines = m.Lines[:lines]
			m.Holders = m.Holders[:holders]
			m.Reservations = m.Reservations[:reserved]
			m.NextPageToken = m.Infos[i-1].GetName()
			return
		}
		lines = nextLines
		holders = nextHolders
		reserved = nextReserved
	}
}

// maxPlainInfoBytes bounds the size of a plain Info as an item, without the text of its name and owner.
const maxPlainInfoBytes = 200

// isPlain reports whether info lacks all fields of variable size, other than its name and owner.
func isPlain(info *semav1.Info) bool {
	return info.GetSharing() == nil && info.GetCutoff() == nil && info.GetLimit() == nil && info.GetWaitingFor() == ""
}

// certainlyFits reports whether a page has only plain infos and fits in a message. Its exact size would take half as long
// to compute as its encoding.
func certainlyFits(m *semav1.ListResponse) bool {
	if len(m.GetLines()) > 0 || len(m.GetHolders()) > 0 || len(m.GetReservations()) > 0 {
		return false
	}
	space := pageBytes
	for _, info := range m.GetInfos() {
		if !isPlain(info) {
			return false
		}
		space -= maxPlainInfoBytes + len(info.GetName()) + len(info.GetOwner())
	}
	return space >= 0
}

// maxErrorBytes limits each text in an error, which may quote a request of any size. It leaves
// enough space to quote a valid name.
const maxErrorBytes = 4 << 10

// fitText shortens the text of an error and makes it valid UTF-8, which protobuf requires.
func fitText(text string) string {
	if len(text) > maxErrorBytes {
		const half = maxErrorBytes / 2 // the reason often follows the quoted value
		text = text[:half] + "…" + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}
