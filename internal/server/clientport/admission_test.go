package clientport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testutil/pkitest"
)

// rounds lets a test in a synctest bubble run the rounds of an admission one at a time.
type rounds struct {
	*admission
	next chan struct{}

	results sync.Mutex
	ended   []string // the steps whose wait has ended since the last round, with their errors
}

// holdRounds makes a wait at the end of a first round.
func holdRounds(t *testing.T, a *admission) *rounds {
	r := &rounds{admission: a, next: make(chan struct{})}
	a.yield = func() { <-r.next }
	t.Cleanup(func() { close(r.next) })
	if err := a.await(starting, nil, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return r
}

// enqueue adds a step, and returns once it is waiting.
func (r *rounds) enqueue(name string, stage stage, closed <-chan struct{}, abandoned bool) {
	go func() {
		if err := r.await(stage, closed, func() bool { return abandoned }); err != nil {
			name += ": " + err.Error()
		}
		r.results.Lock()
		defer r.results.Unlock()
		r.ended = append(r.ended, name)
	}()
	synctest.Wait()
}

// runRound runs the next round, and returns the sorted steps whose wait has ended since the previous one.
func (r *rounds) runRound() []string {
	r.next <- struct{}{}
	synctest.Wait()
	r.results.Lock()
	defer r.results.Unlock()
	ended := r.ended
	r.ended = nil
	slices.Sort(ended)
	return ended
}

func (r *rounds) expectRound(t *testing.T, want ...string) {
	t.Helper()
	if got := r.runRound(); !slices.Equal(got, want) {
		t.Errorf("a round ended the waits %q, want %q", got, want)
	}
}

func (r *rounds) expectWaiting(t *testing.T, wantStarting, wantFinishing int) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	got := []int{r.waiting[starting].Len(), r.waiting[finishing].Len()}
	if want := []int{wantStarting, wantFinishing}; !slices.Equal(got, want) {
		t.Errorf("%v handshakes wait to start and to finish, want %v", got, want)
	}
}

func TestStartedHandshakesFinishFirstAndThenTheNewestStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := holdRounds(t, newAdmission())
		for i := range 3 {
			r.enqueue(fmt.Sprint("finish ", i), finishing, nil, false)
			r.enqueue(fmt.Sprint("start ", i), starting, nil, false)
		}
		r.expectRound(t, "finish 0", "finish 1")
		r.enqueue("reconnecting holder", starting, nil, false)
		r.expectRound(t, "finish 2", "reconnecting holder")
		r.expectRound(t, "start 1", "start 2")
		r.expectRound(t, "start 0")
		r.expectRound(t)

		r.enqueue("after the burst", starting, nil, false)
		r.expectWaiting(t, 0, 0)
	})
}

func TestRoundsGrowWhileTheNodeIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := holdRounds(t, newAdmission())
		for range 2 + 5 + 8 + 2 {
			r.enqueue("", starting, nil, false)
		}
		for _, round := range []struct {
			previous time.Duration
			want     int
		}{{0, 2}, {60 * time.Millisecond, 5}, {time.Second, 8}, {time.Millisecond, 2}} {
			time.Sleep(round.previous)
			if got := len(r.runRound()); got != round.want {
				t.Errorf("admitted %d steps after a round of %v, want %d", got, round.previous, round.want)
			}
		}
	})
}

func TestEndedHandshakesUseNoAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := holdRounds(t, newAdmission())
		r.enqueue("a", starting, nil, false)
		time.Sleep(HandshakeTimeout)
		r.expectWaiting(t, 0, 0)
		r.enqueue("b", starting, nil, false)
		r.expectRound(t, "a: "+errNotAdmitted.Error(), "b")

		closed := make(chan struct{})
		r.enqueue("c", starting, nil, false)
		r.enqueue("d", starting, nil, false)
		r.enqueue("e", starting, nil, true)
		r.enqueue("f", finishing, closed, false)
		close(closed)
		r.expectWaiting(t, 3, 0)
		r.expectRound(t, "c", "d", "e: EOF", "f: "+net.ErrClosed.Error())

		r.enqueue("alert", finishing, nil, true)
		r.expectRound(t, "alert")
	})
}

// admittedPort is a port with mutual TLS whose admission a test controls.
type admittedPort struct {
	*rounds
	port           *Port
	dialed         pipes
	listener       net.Listener
	server, client *tls.Config
}

func newAdmittedPort(t *testing.T, http bool) *admittedPort {
	p := &admittedPort{port: New(Config{MaxConns: 100, HTTP: http}), dialed: make(pipes, 1)}
	p.rounds = holdRounds(t, p.port.admission)
	p.listener = p.port.Listen(p.dialed)
	ca := pkitest.New(t)
	current := ca.Config(nil)
	current.ClientCAs = current.RootCAs
	current.ClientAuth = tls.RequireAndVerifyClientCert
	current.SessionTicketsDisabled = true // a pipe has no buffer for them
	p.server = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current, nil }}
	p.client = ca.Config(pkitest.AsClient)
	p.client.InsecureSkipVerify = true
	p.client.NextProtos = []string{"h2"}
	return p
}

// dial returns the client's end of a new connection, and the result of the server's handshake.
func (p *admittedPort) dial(t *testing.T) (client net.Conn, served <-chan error) {
	near, far := net.Pipe()
	p.dialed <- far
	raw, err := p.listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = near.Close() }) // a pipe closes without an error
	result := make(chan error, 1)
	go func() {
		_, _, err := p.port.Credentials(p.server).ServerHandshake(raw)
		result <- err
	}()
	return near, result
}

// shakeHands starts the handshake of a new client, and returns the results at both ends.
func (p *admittedPort) shakeHands(t *testing.T) (client, server <-chan error) {
	conn, served := p.dial(t)
	result := make(chan error, 1)
	go func() { result <- tls.Client(conn, p.client).Handshake() }()
	return result, served
}

func TestBothStepsOfAHandshakeWaitForAdmission(t *testing.T) {
	for _, http := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newAdmittedPort(t, http)
			p.dial(t) // a silent client
			slow, _ := p.dial(t)
			if _, err := io.WriteString(slow, "\x16\x03\x01\x02\x00\x01"); err != nil { // the start of a ClientHello
				t.Fatal(err)
			}
			client, server := p.shakeHands(t)
			p.expectWaiting(t, 1, 0)
			p.runRound()
			p.expectWaiting(t, 0, 1)
			p.runRound()
			if err := errors.Join(<-client, <-server); err != nil {
				t.Error(err)
			}
		})
	}
}

// A TLS alert would make a client report a problem with its certificates.
func TestHandshakeWithoutAdmissionEndsWithoutAnAlert(t *testing.T) {
	for want, end := range map[error]func(*admittedPort){
		errNotAdmitted: func(*admittedPort) { time.Sleep(HandshakeTimeout) },
		net.ErrClosed:  func(p *admittedPort) { _ = p.listener.Close() }, // pipes close without an error
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newAdmittedPort(t, true)
			client, server := p.shakeHands(t)
			p.expectWaiting(t, 1, 0)
			end(p)
			p.expectWaiting(t, 0, 0)
			if err := <-server; !errors.Is(err, want) {
				t.Errorf("the server's error is %v, want %v", err, want)
			}
			if err := <-client; !errors.Is(err, io.EOF) {
				t.Errorf("the client's error is %v, want EOF", err)
			}
		})
	}
}
