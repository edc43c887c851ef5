package simsql

import (
	"bufio"
	"cmp"
	"errors"
	"net"
)

// backend implements [session] on a socket. It is guarded by db.mu.
type backend struct {
	socket net.Conn // nil until connect succeeds
	reader *bufio.Reader

	status        string // from the latest ReadyForQuery, or "" during authentication
	key           string // identifies the session in a cancel request
	notifications []byte // the messages that the driver has not received yet
}

func (b *backend) connect(address net.Addr) error {
	socket, err := net.Dial(address.Network(), address.String())
	if err != nil {
		return err
	}
	b.socket = socket
	b.reader = bufio.NewReader(socket)
	return nil
}

func (b *backend) Close() error {
	if b.socket == nil {
		return nil
	}
	return b.socket.Close()
}

// exec uses a named statement, because a simple query would delete the driver's unnamed one.
func (b *backend) exec(statements ...string) error {
	var messages []byte
	for _, query := range statements {
		messages = append(messages, runStatement("sema_simulate", query)...)
	}
	return b.sync(messages)
}

// sync sends messages and a Sync, and discards the response.
func (b *backend) sync(messages []byte) error {
	_, err := b.exchange(append(messages, newMessage(syncMessage, "")...))
	return err
}

// forward sends a driver's request, and stores the result in it. If the request is blocked, forward undoes what would keep
// it from being sent again.
func (b *backend) forward(r *request) error {
	wasIdle := b.status == statusIdle
	r.response, r.err = b.exchange(r.messages)
	r.status = b.status
	if sqlState(r.err) != lockNotAvailable {
		return r.err
	}
	var undo []byte
	for _, name := range r.prepares { // a rollback keeps them
		undo = append(undo, closeStatement(name)...)
	}
	if err := b.sync(undo); err != nil {
		return err
	}
	if wasIdle && b.status != statusIdle { // the request has its own BEGIN
		return cmp.Or(b.exec("ROLLBACK"), r.err)
	}
	return r.err
}

// exchange sends messages, and returns the server's response together with its first error. If the connection is broken,
// the response is nil.
func (b *backend) exchange(messages []byte) ([]byte, error) {
	// The server may stop reading a large request until its first results have been read.
	written := make(chan error, 1)
	go func() {
		_, err := b.socket.Write(messages)
		written <- err
	}()
	response, err := b.readResponse()
	if response == nil {
		_ = b.socket.Close() // ends the write
		<-written
		return nil, err
	}
	if writeErr := <-written; writeErr != nil {
		return nil, errors.Join(err, writeErr)
	}
	return response, err
}

// readResponse reads messages until the server waits for the driver.
func (b *backend) readResponse() (response []byte, failure error) {
	for {
		m, err := readMessage(b.reader)
		if err != nil {
			return nil, cmp.Or(failure, err) // a fatal error precedes the end of the connection
		}
		isLast := false
		switch m.kind() {
		case copyInMessage: // the driver has received one already, and its data is in the request
			continue
		case notificationMessage: // the response may be discarded
			b.notifications = append(b.notifications, m...)
			continue
		case backendKeyMessage:
			b.key = string(m.body())
		case authenticationMessage:
			isLast = needsPassword(m)
		case errorMessage:
			failure = cmp.Or(failure, error(parseError(m)))
		case readyMessage:
			b.status = string(m.body())
			isLast = true
		}
		response = append(response, m...)
		if isLast {
			return response, failure
		}
	}
}

// takeNotifications returns the notifications that have arrived, and forgets them.
func (b *backend) takeNotifications() []byte {
	notifications := b.notifications
	b.notifications = nil
	return notifications
}
