package daemon

import (
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/semanode/sema/transport/tlsfiles"
)

// Hangups catches SIGHUP, which makes a server reload its TLS files.
type Hangups struct {
	signals chan os.Signal
	reloads sync.WaitGroup
}

// CatchHangups starts catching SIGHUP. Call it before opening the files, because the signal would
// otherwise terminate a starting server.
func CatchHangups() *Hangups {
	h := &Hangups{signals: make(chan os.Signal, 1)}
	signal.Notify(h.signals, syscall.SIGHUP)
	return h
}

// Reload reloads the files at each signal, including one that arrived earlier.
func (h *Hangups) Reload(all ...*tlsfiles.Files) {
	h.reloads.Go(func() {
		for range h.signals {
			for _, files := range all {
				_ = files.Reload() // Reload logs its errors
			}
		}
	})
}

// Stop stops catching SIGHUP and waits for the goroutine.
func (h *Hangups) Stop() {
	signal.Stop(h.signals) // guarantees that nothing more is sent on the channel
	close(h.signals)
	h.reloads.Wait()
}
