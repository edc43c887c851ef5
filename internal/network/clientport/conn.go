package clientport

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

const (
	// A client can open a call and reset it at once (HTTP/2 rapid reset, CVE-2023-44487), which
	// costs it next to nothing. So each reset takes one credit. A connection gets half a credit for
	// each call that it opens, so that a client which gives up half of its calls never waits, and
	// creditPerSecond besides while it is in debt.
	creditPerSecond = 1000
	// firstCredit is little, so that reconnecting gains less than the handshake costs.
	firstCredit = 100
	// maxCredit lets a client give up all of its calls at once.
	maxCredit = MaxStreams

	// maxDelayed bounds the refusals of a connection that are being delayed. With more of them,
	// nothing is read from it.
	maxDelayed = 256
	// deniedDelay is how far apart a connection is told that calls are not allowed. Calls beyond
	// the rate of an identity are delayed at that rate: see [access.Control.Spend].
	deniedDelay = time.Millisecond
	// MaxDelay bounds how long a refusal is delayed, as the client has to learn of it.
	MaxDelay = time.Second

	// maxUnfinished bounds the bytes of messages that have begun and not ended, which gRPC keeps
	// for every open call. maxAnonymousUnfinished is that of a connection that is not identified.
	maxUnfinished          = 8 * MaxMessageBytes
	maxAnonymousUnfinished = 64 << 10
	// A message that has begun must go on within nextBytesTime, and be whole within messageTime.
	nextBytesTime = 10 * time.Second
	messageTime   = time.Minute
)

var (
	errStalled     = errors.New("client stalled in the middle of a message")
	errUnfinished  = errors.New("client has too many incomplete messages")
	errCertificate = errors.New("client certificate is no longer valid: reconnect with a new one")
	errAnonymous   = errors.New("too many open calls from unauthenticated clients")
)

// Conn is the connection of a client, above TLS. A client that costs too much is slowed down by not
// reading from it: that takes nothing of this node, and nobody else notices.
type Conn struct {
	net.Conn
	port   *Port
	raw    *listenedConn // nil: of another listener
	closed chan struct{}
	once   sync.Once

	identified     atomic.Bool
	anonymousCalls atomic.Int64  // of those that were opened before it was identified, how many are open
	requested      atomic.Int64  // bytes, see [MaxRequested]
	largeAnswers   chan struct{} // holds a token for each, see [MaxLargeAnswers]
	watches        counter

	// Of the goroutine that reads.
	peeked   []byte // see speaksHTTP
	frames   frameScanner
	credit   float64
	paidAt   time.Time // when credit was last given for time
	deadline time.Time // for reading; zero: none

	mu         sync.Mutex
	delayed    int           // refusals
	room       chan struct{} // closed when delayed falls below maxDelayed again; nil: nobody waits
	nextDenial time.Time     // when the next call that is not allowed may be told of it
	expiry     *time.Timer   // of the certificate that was shown; nil: none was
}

func newConn(conn net.Conn, p *Port) *Conn {
	return &Conn{Conn: conn, port: p, closed: make(chan struct{}), largeAnswers: make(chan struct{}, MaxLargeAnswers), credit: firstCredit, paidAt: time.Now()}
}

// Read implements [net.Conn].
func (c *Conn) Read(b []byte) (int, error) {
	c.awaitTurn()
	if err := c.setReadDeadline(); err != nil {
		return 0, err
	}
	n, err := c.readPeeked(b)
	opened, useless := c.frames.scan(b[:n])
	c.credit += float64(opened)/2 - float64(useless)
	most := maxUnfinished
	if !c.identified.Load() {
		most = maxAnonymousUnfinished
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = errStalled
	case err == nil && c.frames.unfinished > most:
		err = errUnfinished
	}
	if err == errStalled || err == errUnfinished {
		c.logHangup(err)
	}
	return n, err
}

// setReadDeadline sets until when the messages that have begun must go on.
func (c *Conn) setReadDeadline() error {
	if c.frames.unfinished == 0 {
		if !c.deadline.IsZero() {
			c.deadline = time.Time{}
			return c.SetReadDeadline(c.deadline)
		}
		return nil
	}
	now := time.Now()
	oldest := c.frames.oldest(now)
	if now.Sub(oldest) > messageTime {
		return errStalled
	}
	c.deadline = oldest.Add(nextBytesTime)
	if soon := now.Add(time.Second); c.deadline.Before(soon) {
		c.deadline = soon
	}
	return c.SetReadDeadline(c.deadline)
}

// Identify says that it is known who the client is. It may be called again.
func (c *Conn) Identify() {
	if !c.identified.Swap(true) && c.raw != nil {
		c.raw.identify()
	}
}

// awaitTurn waits until the connection may be read from, or is closed.
func (c *Conn) awaitTurn() {
	for room := c.awaitRoom(); room != nil; room = c.awaitRoom() {
		select {
		case <-room:
		case <-c.closed:
			return
		}
	}
	if c.credit >= 0 {
		c.credit = min(c.credit, maxCredit)
		return
	}
	now := time.Now()
	c.credit = min(c.credit+creditPerSecond*now.Sub(c.paidAt).Seconds(), 0)
	if c.paidAt = now; c.credit == 0 { // the client was silent for long enough
		return
	}
	debt := time.NewTimer(time.Duration(-c.credit / creditPerSecond * float64(time.Second)))
	defer debt.Stop()
	select {
	case c.paidAt = <-debt.C:
		c.credit = 0
	case <-c.closed:
	}
}

// awaitRoom returns a channel that is closed when there is room for another delayed refusal, or nil
// if there is room now.
func (c *Conn) awaitRoom() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.delayed < maxDelayed {
		return nil
	}
	if c.room == nil {
		c.room = make(chan struct{})
	}
	return c.room
}

// Delay waits before the client is told that a call was refused.
func (c *Conn) Delay(ctx context.Context, d time.Duration) {
	c.mu.Lock()
	c.delayed++
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.delayed--; c.delayed < maxDelayed && c.room != nil {
			close(c.room)
			c.room = nil
		}
	}()
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
	case <-ctx.Done():
	case <-c.closed:
	}
}

// Denied returns for how long to delay the answer to a call that is not allowed.
func (c *Conn) Denied() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.nextDenial.Before(now) {
		c.nextDenial = now
	}
	c.nextDenial = c.nextDenial.Add(deniedDelay)
	if latest := now.Add(MaxDelay); c.nextDenial.After(latest) {
		c.nextDenial = latest
	}
	return c.nextDenial.Sub(now)
}

// hangUp closes the connection below TLS, which would send a last message and could block.
func (c *Conn) hangUp(why error) {
	c.logHangup(why)
	var raw net.Conn = c.Conn
	if c.raw != nil {
		raw = c.raw
	}
	_ = raw.Close() // whoever reads sees it end
}

func (c *Conn) logHangup(why error) {
	c.port.log.Warn("closed client connection", "from", c.RemoteAddr(), "reason", why)
}

// expireWith hangs up when the client's certificate, if it has shown one, is not valid any more.
// The rights that it gives would else last as long as the connection.
func (c *Conn) expireWith(info credentials.AuthInfo) {
	tls, ok := info.(credentials.TLSInfo)
	if !ok || len(tls.State.VerifiedChains) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expiry = time.AfterFunc(time.Until(tls.State.VerifiedChains[0][0].NotAfter), func() { c.hangUp(errCertificate) })
}

// Close implements [net.Conn].
func (c *Conn) Close() error {
	c.once.Do(func() { close(c.closed) })
	c.mu.Lock()
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// connCreds make a [Conn] of each connection whose TLS handshake is over.
type connCreds struct {
	credentials.TransportCredentials
	port *Port
}

// connInfo takes the Conn to the handlers of its calls: see [AuthOf].
type connInfo struct {
	credentials.AuthInfo
	conn *Conn
}

// ServerHandshake implements [credentials.TransportCredentials].
func (c connCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return secured, info, err
	}
	conn := newConn(secured, c.port)
	conn.raw, _ = raw.(*listenedConn)
	if c.port.http != nil && conn.raw != nil {
		http, err := conn.speaksHTTP(info)
		if err != nil {
			return nil, nil, err
		}
		if http {
			conn.expireWith(info)
			conn.raw.toHTTP = &HTTPConn{conn, info}
			return nil, nil, credentials.ErrConnDispatched
		}
	}
	if !c.port.identities {
		conn.Identify()
	}
	conn.expireWith(info)
	return conn, connInfo{info, conn}, nil
}

// Clone implements [credentials.TransportCredentials].
func (c connCreds) Clone() credentials.TransportCredentials {
	return connCreds{c.TransportCredentials.Clone(), c.port}
}

// AuthOf returns what the client of a call has shown in the handshake, and its connection: nil if
// that is trusted.
func AuthOf(p *peer.Peer) (credentials.AuthInfo, *Conn) {
	if info, ok := p.AuthInfo.(connInfo); ok {
		return info.AuthInfo, info.conn
	}
	return p.AuthInfo, nil
}
