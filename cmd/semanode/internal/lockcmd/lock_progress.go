package lockcmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
)

// noResponseAfter is how long to wait for the first response before reporting that there is none.
const noAnswerAfter = 5 * time.Second

// progress reports queue positions from its own goroutine, so that the wait never depends on a reader.
type progress struct {
	lock    *lock
	places  chan sema.Place // holds only the latest position
	stop    chan struct{}
	running sync.WaitGroup
}

// reportProgress starts reporting. Call end to stop.
func (l *lock) reportProgress() *progress {
	p := &progress{lock: l, places: make(chan sema.Place, 1), stop: make(chan struct{})}
	p.running.Go(p.run)
	return p
}

func (p *progress) end() {
	close(p.stop)
	p.running.Wait()
}

// update reports a new queue position. It must not be called concurrently.
func (p *progress) moved(place sema.Place) {
	select {
	case <-p.places: // discard an older position that was not reported yet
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
			if line != said { // after a failover, another node may report the same position
				p.lock.say(line)
			}
			said = line
		}
	}
}

// watchListeners reports once if nothing listens at the endpoints, while lock keeps trying. Call stop
// when the cluster has responded.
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
