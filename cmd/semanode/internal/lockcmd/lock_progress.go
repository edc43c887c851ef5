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
const noResponseAfter = 5 * time.Second

// progress reports queue positions from its own goroutine, so that the wait never depends on a reader.
type progress struct {
	lockCmd *lockCmd
	places  chan sema.Place // holds only the latest position
	stop    chan struct{}
	running sync.WaitGroup
}

// reportProgress starts reporting. Call end to stop.
func (l *lockCmd) reportProgress() *progress {
	p := &progress{lockCmd: l, places: make(chan sema.Place, 1), stop: make(chan struct{})}
	p.running.Go(p.run)
	return p
}

func (p *progress) end() {
	close(p.stop)
	p.running.Wait()
}

// update reports a new queue position. It must not be called concurrently.
func (p *progress) update(place sema.Place) {
	select {
	case <-p.places: // discard an older position that was not reported yet
	default:
	}
	p.places <- place
}

func (p *progress) run() {
	noResponse := time.NewTimer(noResponseAfter)
	defer noResponse.Stop()
	last := ""
	for {
		select {
		case <-p.stop:
			return
		case <-noResponse.C:
			p.lockCmd.report(fmt.Sprintf("no response for %q yet; still trying", p.lockCmd.name))
		case place := <-p.places:
			noResponse.Stop()
			line := queueMessage(place)
			if line != last { // after a failover, another node may report the same position
				p.lockCmd.report(line)
			}
			last = line
		}
	}
}

// watchListeners reports once if nothing listens at the endpoints, while lock keeps trying. Call stop
// when the cluster has responded.
func (l *lockCmd) watchListeners(ctx context.Context, r *connect.Flags) (stopProbe func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if l.quiet || r.Proxy {
			return
		}
		if absent := connect.FindNoListener(ctx, r.Endpoints); absent != nil {
			l.report(absent.Error() + "; still trying")
		}
	})
	return func() { cancel(); wg.Wait() }
}
