package daemon

import (
	"os"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestHangupDuringStartupIsDeferred(t *testing.T) {
	h := CatchHangups() // not parallel: the whole process gets the signal
	defer h.Stop()
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(syscall.SIGHUP)
	}
	if err != nil {
		t.Fatal(err)
	}
	h.signals <- <-h.signals // the signal is kept until the files are open
	h.Reload()
	testutil.Until(t, "the reload", func() bool { return len(h.signals) == 0 })
}
