package protocol

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// CheckInterval is how often a block checks its lock.
const CheckInterval = 10 * time.Millisecond

// Client adapts a lock client for a [Server].
type Client interface {
	// Run performs one acquisition and returns the fields of its EventEnded. Canceling ctx interrupts the acquire.
	// Run is called concurrently.
	Run(ctx context.Context, a *Acquisition) Event
}

// Acquisition is an OpAcquire in progress.
type Acquisition struct {
	Command
	// Leave is closed when the block must end.
	Leave <-chan struct{}

	emit func(Event)
}

// Acquired reports that the block was running at the given time.
func (a *Acquisition) Acquired(token uint64, at Micros) {
	a.emit(Event{Type: EventAcquired, ID: a.ID, Token: token, At: at})
}

// Lost reports that the client notified the block of a lost lock.
func (a *Acquisition) Lost() { a.emit(Event{Type: EventLost, ID: a.ID}) }

// Server is the command loop of a driver that is written in Go.
type Server struct {
	Features []Feature
	Open     func(endpoints []string) (Client, error)
}

// Serve executes commands until in ends. It does not wait for running acquisitions, because the process exits next.
func (s Server) Serve(in io.Reader, out io.Writer) error {
	var mu sync.Mutex
	encoder := json.NewEncoder(out)
	emit := func(e Event) {
		mu.Lock()
		defer mu.Unlock()
		_ = encoder.Encode(e) // fails only if the suite has exited, which also ends the input
	}
	emit(Event{Type: EventReady, Features: s.Features})

	clients := make(map[string]Client)
	running := make(map[string]controls)
	for decoder := json.NewDecoder(in); ; {
		var cmd Command
		if err := decoder.Decode(&cmd); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read command: %w", err)
		}
		switch cmd.Op {
		case OpOpen:
			client, err := s.Open(cmd.Endpoints)
			if err != nil {
				return fmt.Errorf("open client: %w", err)
			}
			clients[cmd.Client] = client
		case OpAcquire:
			running[cmd.ID] = start(clients[cmd.Client], cmd, emit)
		case OpRelease:
			running[cmd.ID].leave()
		case OpCancel:
			running[cmd.ID].cancel()
			running[cmd.ID].leave()
		default:
			return fmt.Errorf("unsupported command %q", cmd.Op)
		}
	}
}

// controls end a running acquisition. Both functions are idempotent.
type controls struct{ cancel, leave func() }

func start(client Client, cmd Command, emit func(Event)) controls {
	ctx, cancel := context.WithCancel(context.Background())
	leave := make(chan struct{})
	go func() {
		ended := client.Run(ctx, &Acquisition{Command: cmd, Leave: leave, emit: emit})
		ended.Type, ended.ID = EventEnded, cmd.ID
		emit(ended)
	}()
	return controls{cancel: cancel, leave: sync.OnceFunc(func() { close(leave) })}
}
