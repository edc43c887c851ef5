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

// CheckInterval is how often a block checks its lock by default.
const CheckInterval = 10 * time.Millisecond

// Client adapts a lock client for a [Server].
type Client interface {
	// Run performs one acquisition and returns the fields of its EventEnded. Canceling ctx interrupts the acquire.
	// Run is called concurrently.
	Run(ctx context.Context, a *Acquisition) Event
	// Close is called at a shutdown, after every call of Run has been canceled and has returned.
	Close() error
}

// Watcher is a [Client] with [FeatureWatch].
type Watcher interface {
	// Watch performs an OpWatch. until is its name, which may be empty.
	Watch(until string) error
}

// Candidate is a [Client] with [FeatureCampaign].
type Candidate interface {
	// Campaign performs an OpCampaign, and returns why it ended. The driver then exits.
	Campaign(a *Acquisition) error
}

// Worker is a [Client] with [FeatureSpread].
type Worker interface {
	// Spread performs an OpSpread, and returns why it ended. The driver then exits.
	Spread(cmd Command, emit func(Event)) error
}

// CleanupWorker is a [Worker] with [FeatureCleanup].
type CleanupWorker interface {
	// SpreadWithCleanup is like [Worker.Spread], for a command whose block cleans up.
	SpreadWithCleanup(a *Acquisition) error
}

// Resumer is a [Client] with [FeatureResume].
type Resumer interface {
	// Detach replaces Run for a [BlockDetaching].
	Detach(ctx context.Context, a *Acquisition) Event
	// Resume replaces Run for a command with a token to resume.
	Resume(ctx context.Context, a *Acquisition) Event
}

// TokenUser is a [Client] with [FeatureHandover].
type TokenUser interface {
	// UseToken performs an OpTouchToken or an OpReleaseToken, and returns the fields of its EventEnded.
	UseToken(cmd Command) Event
}

// ReadTime is how long an OpWatch lets its last read wait before it closes the watch.
const ReadTime = 100 * time.Millisecond

// Acquisition is an OpAcquire, an OpCampaign or an OpSpread in progress.
type Acquisition struct {
	Command
	// Leave is closed when the block or the cleanup must end. In a campaign without a cleanup, it instead has a value
	// for each term that must fail.
	Leave <-chan struct{}
	// Member is the name that was acquired. A client with [FeaturePool] sets it before it calls Acquired.
	Member string

	emit func(Event)
	ctx  context.Context
}

// Context returns the context of a campaign or a spread, which OpShutdown cancels. It is nil for an OpAcquire.
func (a *Acquisition) Context() context.Context { return a.ctx }

// Emit sends an event with the ID of the command.
func (a *Acquisition) Emit(event Event) {
	event.ID = a.ID
	a.emit(event)
}

// Acquired reports that the block was running at the given time.
func (a *Acquisition) Acquired(token uint64, at Micros) {
	a.emit(Event{Type: EventAcquired, ID: a.ID, Name: a.Member, Token: token, At: at})
}

// Lost reports that the client notified the block of a lost lock.
func (a *Acquisition) Lost() { a.emit(Event{Type: EventLost, ID: a.ID}) }

// Stopping reports that a [BlockGraceful] was notified of the shutdown.
func (a *Acquisition) Stopping() { a.emit(Event{Type: EventStopping, ID: a.ID}) }

// TermEnded reports the end of a campaign's term.
func (a *Acquisition) TermEnded(outcome Outcome, confirmed, at Micros) {
	a.emit(Event{Type: EventEnded, ID: a.ID, Outcome: outcome, Confirmed: confirmed, At: at})
}

// Server is the command loop of a driver that is written in Go.
type Server struct {
	Features []Feature
	// Open creates a client that needs no settings but its endpoints.
	Open func(endpoints []string) (Client, error)
	// OpenCommand, if set, replaces Open. It gets the whole OpOpen, with the settings for TLS and access tokens.
	OpenCommand func(open Command) (Client, error)
}

// Serve executes commands until in, a shutdown, a campaign or a spread ends. If in ends, Serve does not wait for running
// acquisitions, because the process exits next.
func (s Server) Serve(in io.Reader, out io.Writer) error {
	var mu sync.Mutex
	encoder := json.NewEncoder(out)
	emit := func(e Event) {
		mu.Lock()
		defer mu.Unlock()
		_ = encoder.Encode(e) // fails only if the suite has exited, which also ends the input
	}
	emit(Event{Type: EventReady, Features: s.Features})

	l := &loop{Server: s, emit: emit, clients: map[string]Client{}, running: map[string]controls{}, result: make(chan error, 2)}
	go func() { l.result <- l.execute(in) }()
	return <-l.result
}

// loop is the state of one call of Serve.
type loop struct {
	Server
	emit    func(Event)
	clients map[string]Client
	running map[string]controls
	runs    sync.WaitGroup
	result  chan error // from execute, and from a shutdown, campaign or spread
}

func (l *loop) execute(in io.Reader) error {
	for decoder := json.NewDecoder(in); ; {
		var cmd Command
		if err := decoder.Decode(&cmd); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read command: %w", err)
		}
		switch cmd.Op {
		case OpOpen:
			client, err := l.open(cmd)
			if err != nil {
				return fmt.Errorf("open client: %w", err)
			}
			l.clients[cmd.Client] = client
		case OpAcquire:
			l.running[cmd.ID] = l.start(cmd)
		case OpCampaign:
			l.running[cmd.ID] = l.campaign(cmd, l.clients[cmd.Client].(Candidate).Campaign)
		case OpSpread:
			l.running[cmd.ID] = l.campaign(cmd, spreadOf(l.clients[cmd.Client], cmd.Block))
		case OpRelease:
			l.running[cmd.ID].leave()
		case OpCancel:
			l.running[cmd.ID].cancel()
			l.running[cmd.ID].leave()
		case OpTouchToken, OpReleaseToken:
			ended := l.clients[cmd.Client].(TokenUser).UseToken(cmd)
			ended.Type = EventEnded
			ended.ID = cmd.ID
			l.emit(ended)
		case OpWatch:
			watched := Event{Type: EventWatched}
			if err := l.clients[cmd.Client].(Watcher).Watch(cmd.Name); err != nil {
				watched.Error = err.Error()
			}
			l.emit(watched)
		case OpPing:
			l.emit(Event{Type: EventPong})
		case OpShutdown:
			go func() { l.result <- l.shutdown() }() // only releases and pings follow, so the maps no longer change
		default:
			return fmt.Errorf("unsupported command %q", cmd.Op)
		}
	}
}

func (l *loop) open(cmd Command) (Client, error) {
	if l.OpenCommand != nil {
		return l.OpenCommand(cmd)
	}
	return l.Open(cmd.Endpoints)
}

func (l *loop) shutdown() (err error) {
	for _, c := range l.running {
		c.cancel()
	}
	l.runs.Wait()
	for _, client := range l.clients {
		err = errors.Join(err, client.Close())
	}
	return err
}

// controls end a running acquisition. Both functions may be called repeatedly.
type controls struct{ cancel, leave func() }

// spreadOf returns the function with which a client performs an OpSpread.
func spreadOf(client Client, block Block) func(*Acquisition) error {
	if block.CleansUp() {
		return client.(CleanupWorker).SpreadWithCleanup
	}
	return func(a *Acquisition) error { return client.(Worker).Spread(a.Command, a.emit) }
}

// campaign starts an OpCampaign or an OpSpread.
func (l *loop) campaign(cmd Command, run func(*Acquisition) error) controls {
	ctx, cancel := context.WithCancel(context.Background())
	leave := make(chan struct{}, 1)
	l.runs.Go(func() { l.result <- run(&Acquisition{Command: cmd, Leave: leave, emit: l.emit, ctx: ctx}) })
	if cmd.Block.CleansUp() {
		return controls{cancel: cancel, leave: sync.OnceFunc(func() { close(leave) })}
	}
	fail := func() {
		select {
		case leave <- struct{}{}:
		default: // a failure is already pending
		}
	}
	return controls{cancel: cancel, leave: fail}
}

func (l *loop) start(cmd Command) controls {
	client := l.clients[cmd.Client]
	run := client.Run
	switch {
	case cmd.Block == BlockDetaching:
		run = client.(Resumer).Detach
	case cmd.Resume != 0:
		run = client.(Resumer).Resume
	}
	ctx, cancel := context.WithCancel(context.Background())
	leave := make(chan struct{})
	l.runs.Go(func() {
		ended := run(ctx, &Acquisition{Command: cmd, Leave: leave, emit: l.emit})
		ended.Type = EventEnded
		ended.ID = cmd.ID
		l.emit(ended)
	})
	return controls{cancel: cancel, leave: sync.OnceFunc(func() { close(leave) })}
}
