package clientport

import (
	"encoding/binary"
	"time"

	"golang.org/x/net/http2"
)

// frameScanner passively parses the HTTP/2 stream (RFC 9113) from a client, which may be split at any
// byte. It counts frames and tracks incomplete gRPC messages. It rejects nothing: gRPC reads the same
// bytes and handles malformed input.
type frameScanner struct {
	preface int // bytes of the client preface received
	header  [9]byte
	have    int     // bytes of header received
	skip    uint32  // remaining bytes of the frame to ignore
	data    uint32  // remaining bytes of the frame that belong to messages
	padding bool    // the next byte is the pad length
	current message // incomplete message in the current frame

	partial    map[uint32]message // incomplete messages from earlier frames, by stream ID
	unfinished int                // bytes received of all incomplete messages
}

// message is an incomplete gRPC message.
type message struct {
	prefix   [5]byte   // compression flag and length
	received int       // bytes received, including the prefix
	since    time.Time // zero until oldest first sees the message
}

// maxPartial limits the number of tracked messages. Each further one counts as [maxUnfinished] bytes.
const maxPartial = 1024

// scan consumes the next bytes. It returns the number of calls opened, and the number of frames that
// cost the server work without making a request.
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
			f.data = f.data - 1 - padding
			f.skip = padding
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
				opened += o
				useless += u
			}
		}
	}
	return opened, useless
}

func (f *frameScanner) stream() uint32 { return binary.BigEndian.Uint32(f.header[5:]) &^ (1 << 31) }

func (f *frameScanner) has(flag http2.Flags) bool { return http2.Flags(f.header[4]).Has(flag) }

// frame processes a complete frame header.
func (f *frameScanner) frame() (opened, useless int) {
	length := binary.BigEndian.Uint32(f.header[:]) >> 8
	f.skip = length
	switch http2.FrameType(f.header[3]) {
	case http2.FrameData:
		f.data, f.skip, f.padding = length, 0, length > 0 && f.has(http2.FlagDataPadded)
		f.current = f.partial[f.stream()]
		delete(f.partial, f.stream())
		f.endOfData()
	case http2.FrameHeaders:
		opened++
	case http2.FrameRSTStream:
		useless++
		f.unfinished -= f.partial[f.stream()].received
		delete(f.partial, f.stream())
	case http2.FrameSettings, http2.FramePriority:
		useless++
	}
	return opened, useless
}

// read consumes payload bytes of a stream, which is a sequence of messages.
func (f *frameScanner) read(b []byte) {
	m := &f.current
	for len(b) > 0 {
		n := 0
		if m.received < len(m.prefix) {
			n = copy(m.prefix[m.received:], b)
		} else {
			n = int(min(uint32(len(b)), m.remaining()))
		}
		m.received += n
		f.unfinished += n
		b = b[n:]
		if m.received >= len(m.prefix) && m.remaining() == 0 {
			f.unfinished -= m.received
			*m = message{}
		}
	}
}

// remaining returns the number of bytes still missing from the message. The prefix must be complete.
func (m *message) remaining() uint32 {
	return binary.BigEndian.Uint32(m.prefix[1:]) - uint32(m.received-len(m.prefix))
}

// endOfData saves the current incomplete message if its DATA frame has ended. Otherwise it does
// nothing.
func (f *frameScanner) endOfData() {
	if f.data > 0 || f.padding || f.current.received == 0 {
		return
	}
	if f.has(http2.FlagDataEndStream) { // the rest will never arrive, and gRPC drops the message
		f.unfinished -= f.current.received
	} else {
		if f.partial == nil {
			f.partial = map[uint32]message{}
		}
		if len(f.partial) < maxPartial {
			f.partial[f.stream()] = f.current
		} else {
			f.unfinished += maxUnfinished
		}
	}
	f.current = message{}
}

// oldest returns when the oldest incomplete message started. There must be at least one. A message is
// timed from the first call to oldest that sees it, so that scan does not have to read the clock.
func (f *frameScanner) oldest(now time.Time) time.Time {
	first := now
	if f.current.received > 0 {
		first = f.current.seen(now)
	}
	for id, m := range f.partial {
		if at := m.seen(now); at.Before(first) {
			first = at
		}
		f.partial[id] = m
	}
	return first
}

func (m *message) seen(now time.Time) time.Time {
	if m.since.IsZero() {
		m.since = now
	}
	return m.since
}
