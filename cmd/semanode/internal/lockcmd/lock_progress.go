package lockcmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
)

// noAnswerAfter is how long to wait for a first answer before a message says that there is none.
const noAnswerAfter = 5 * time.Second

// progress writes messages about a wait in line from a goroutine of its own, so that the wait does not
// depend on whether anybody reads them.
type progress struct {
	lock    *lock
	places  chan sema.Place // the latest only
	stop    chan struct{}
	running sync.WaitGroup
}

// reportProgress starts the messages. end stops them and waits.
func (l *lock) reportProgress() *progress {
	p := &progress{lock: l, places: make(chan sema.Place, 1), stop: make(chan struct{})}
	p.running.Go(p.run)
	return p
}

func (p *progress) end() {
	close(p.stop)
	p.running.Wait()
}

// moved reports a new place in line. One goroutine at a time may call it.
func (p *progress) moved(place sema.Place) {
	select {
	case <-p.places: // an older place that was not reported yet
	default:
	}
	p.places <- place
}

func (p *progress) run() {
	mute := time.NewTimer(noAnswerAfter)
	defer mute.Stop()
	said := ""
	for {
		select {
		case <-p.stop:
			return
		case <-mute.C:
			p.lock.say(fmt.Sprintf("no response for %q yet; still trying", p.lock.name))
		case place := <-p.places:
			mute.Stop()
			line := inLine(place)
			if line != said { // another node may have reported the same place
				p.lock.say(line)
			}
			said = line
		}
	}
}

// watchListeners says once if nobody listens at the endpoints. Lock keeps trying all the same. The
// caller calls heard when the cluster has answered.
func (l *lock) watchListeners(ctx context.Context, r *connect.Flags) (heard func()) {
	ctx, cancel := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() {
		if l.quiet || r.Proxy {
			return
		}
		if absent := connect.FindNoListener(ctx, r.Endpoints); absent != nil {
			l.say(absent.Error() + "; still trying")
		}
	})
	return func() { cancel(); looking.Wait() }
}
