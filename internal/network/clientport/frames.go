package clientport

import (
	"encoding/binary"
	"time"

	"golang.org/x/net/http2"
)

// frameScanner reads along with what a client sends over HTTP/2 (RFC 9113), cut anywhere. It counts
// frames, and knows which messages of gRPC have begun and not ended. It refuses nothing: what is
// malformed is refused by gRPC, which reads the same bytes.
type frameScanner struct {
	preface int // bytes of it that have come
	header  [9]byte
	have    int     // bytes of header that have come
	skip    uint32  // bytes of the frame still to come that do not matter
	data    uint32  // bytes of the frame still to come that belong to messages
	padding bool    // the next byte says how much of data is padding
	current message // in the frame that is being read

	begun      map[uint32]message // by stream; in frames that are over
	unfinished int                // bytes that have come of begun and current
}

// message is a message of gRPC that has begun and not ended.
type message struct {
	prefix [5]byte   // whether it is compressed, and its length
	got    int       // bytes that have come, with the prefix
	since  time.Time // zero: nobody has asked yet
}

// maxBegun bounds the messages that are kept. One more counts as [maxUnfinished] bytes.
const maxBegun = 1024

// scan takes the next bytes. It returns how many calls were opened, and how many frames came that
// cost the server something and ask for nothing.
func (f *frameScanner) scan(b []byte) (opened, useless int) {
	if missing := len(http2.ClientPreface) - f.preface; missing > 0 {
		n := min(missing, len(b))
		f.preface += n
		b = b[n:]
	}
	for len(b) > 0 {
		switch {
		case f.padding:
			f.padding = false
			padding := min(uint32(b[0]), f.data-1)
			f.data, f.skip = f.data-1-padding, padding
			b = b[1:]
			f.endOfData()
		case f.data > 0:
			n := min(f.data, uint32(len(b)))
			f.read(b[:n])
			f.data -= n
			b = b[n:]
			f.endOfData()
		case f.skip > 0:
			n := min(f.skip, uint32(len(b)))
			f.skip -= n
			b = b[n:]
		default:
			n := copy(f.header[f.have:], b)
			f.have += n
			b = b[n:]
			if f.have == len(f.header) {
				f.have = 0
				o, u := f.frame()
				opened, useless = opened+o, useless+u
			}
		}
	}
	return opened, useless
}

func (f *frameScanner) stream() uint32 { return binary.BigEndian.Uint32(f.header[5:]) &^ (1 << 31) }

func (f *frameScanner) has(flag http2.Flags) bool { return http2.Flags(f.header[4]).Has(flag) }

// frame looks at the header of a frame, which has come.
func (f *frameScanner) frame() (opened, useless int) {
	length := binary.BigEndian.Uint32(f.header[:]) >> 8
	f.skip = length
	switch http2.FrameType(f.header[3]) {
	case http2.FrameData:
		f.data, f.skip, f.padding = length, 0, length > 0 && f.has(http2.FlagDataPadded)
		f.current = f.begun[f.stream()]
		delete(f.begun, f.stream())
		f.endOfData()
	case http2.FrameHeaders:
		opened++
	case http2.FrameRSTStream:
		useless++
		f.unfinished -= f.begun[f.stream()].got
		delete(f.begun, f.stream())
	case http2.FrameSettings, http2.FramePriority:
		useless++
	}
	return opened, useless
}

// read takes the next bytes of a stream, which are messages, one after the other.
func (f *frameScanner) read(b []byte) {
	m := &f.current
	for len(b) > 0 {
		n := 0
		if m.got < len(m.prefix) {
			n = copy(m.prefix[m.got:], b)
		} else {
			n = int(min(uint32(len(b)), m.left()))
		}
		m.got += n
		f.unfinished += n
		b = b[n:]
		if m.got >= len(m.prefix) && m.left() == 0 {
			f.unfinished -= m.got
			*m = message{}
		}
	}
}

// left returns how much of a message is still to come. Its prefix has come.
func (m *message) left() uint32 {
	return binary.BigEndian.Uint32(m.prefix[1:]) - uint32(m.got-len(m.prefix))
}

// endOfData is called in a DATA frame, and does something if that is over: it keeps the message
// that the frame has begun and not ended.
func (f *frameScanner) endOfData() {
	if f.data > 0 || f.padding || f.current.got == 0 {
		return
	}
	if f.has(http2.FlagDataEndStream) { // the rest will never come, and gRPC drops it
		f.unfinished -= f.current.got
	} else {
		if f.begun == nil {
			f.begun = map[uint32]message{}
		}
		if len(f.begun) < maxBegun {
			f.begun[f.stream()] = f.current
		} else {
			f.unfinished += maxUnfinished
		}
	}
	f.current = message{}
}

// oldest returns when the oldest unfinished message has begun. A message counts from the first call
// after it began, so that scan needs no clock. There is one at least.
func (f *frameScanner) oldest(now time.Time) time.Time {
	first := now
	if f.current.got > 0 {
		first = f.current.seen(now)
	}
	for id, m := range f.begun {
		if at := m.seen(now); at.Before(first) {
			first = at
		}
		f.begun[id] = m
	}
	return first
}

func (m *message) seen(now time.Time) time.Time {
	if m.since.IsZero() {
		m.since = now
	}
	return m.since
}
