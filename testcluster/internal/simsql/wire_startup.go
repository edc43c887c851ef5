package simsql

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"time"
)

// The first packet of a connection has no type. It starts with its length, and then a protocol version or one of these codes.
const (
	cancelRequestCode = 80877102
	sslRequestCode    = 80877103

	startupHeaderSize = 8
	tlsHandshake      = 0x16 // the first byte if the driver starts TLS without a request
)

var errTLS = errors.New("the driver requires TLS, but the simulation has to read its messages: set sslmode=disable in the DSN")

// acceptStartup is like acceptMessage, for the packets that precede a session.
func (w *wire) acceptStartup() (accepted bool, err error) {
	if w.input.Len() < startupHeaderSize {
		return false, nil
	}
	if w.input.Bytes()[0] == tlsHandshake {
		w.failUnlessConnected(errTLS)
		return false, errTLS
	}
	length, err := parseLength(w.input.Bytes())
	if err != nil || w.input.Len() < length {
		return false, err
	}
	code := binary.BigEndian.Uint32(w.input.Bytes()[lengthSize:])
	packet := w.input.Next(length)
	switch code {
	case sslRequestCode:
		w.failUnlessConnected(errTLS)
		w.output.WriteByte('N')
	case cancelRequestCode:
		key := packet[min(startupHeaderSize, length):]
		w.conn.db.cancelSession(string(key))
		w.end(io.EOF)
	default:
		if err := w.connect(); err != nil {
			return false, err
		}
		w.started = true
		w.requests.complete = append(w.requests.complete, &request{messages: bytes.Clone(packet), authenticates: true})
	}
	return true, nil
}

// connect opens the socket to the server.
func (w *wire) connect() error {
	var dialErr error
	err := w.conn.request(func() error {
		dialErr = w.backend.connect(w.address)
		w.conn.db.connectFailure = nil
		return dialErr
	})
	if dialErr != nil {
		w.failUnlessConnected(cannotConnect(dialErr))
	}
	return err
}

// failUnlessConnected fails the simulation unless the driver makes another attempt to connect, with another address or
// without TLS. Those attempts take no virtual time.
func (w *wire) failUnlessConnected(cause error) {
	db := w.conn.db
	db.mu.Lock()
	defer db.mu.Unlock()
	db.connectFailure = w
	time.AfterFunc(Latency, func() {
		db.mu.Lock()
		defer db.mu.Unlock()
		if db.connectFailure == w && w.conn.process.Life().Err() == nil {
			_ = w.fail(cause) // the driver has had its own error
		}
	})
}

// authenticate forwards one step of the session's start. db.mu must be held.
func (w *wire) authenticate(r *request) error {
	b, db := w.backend, w.conn.db
	if err := b.forward(r); err != nil {
		return w.fail(cannotConnect(err))
	}
	if b.status == "" {
		return nil
	}
	if db.wires == nil {
		db.wires = map[string]*wire{}
	}
	db.wires[b.key] = w
	return b.exec(shortenLockTimeout)
}

// cancelSession handles a cancel request for the session with the given key.
func (db *Database) cancelSession(key string) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if w, exists := db.wires[key]; exists {
		w.cancelWaits()
	}
}
