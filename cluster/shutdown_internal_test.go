package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// blockedLog is a logger that hangs, such as one that writes into a full pipe.
type blockedLog struct {
	hclog.Logger
	writing, read chan struct{}
}

// Error implements [hclog.Logger].
func (l blockedLog) Error(string, ...any) {
	close(l.writing)
	<-l.read
}

func TestFatalErrorIsRecordedWhileLoggerBlocks(t *testing.T) {
	t.Parallel()
	log := blockedLog{hclog.NewNullLogger(), make(chan struct{}), make(chan struct{})}
	n := &Node{log: log, lifecycle: lifecycle{stopping: make(chan struct{}), stopNow: make(chan struct{})}}
	failed := make(chan struct{})
	go func() {
		defer close(failed)
		n.fail(errors.New("the disk is gone"))
	}()
	<-log.writing
	if n.setCause(errors.New("a second error")) {
		t.Error("the second error replaced the first")
	}
	close(log.read)
	<-failed
	if err := n.Err(); err == nil || err.Error() != "the disk is gone" {
		t.Fatalf("got cause %v, want the first error", err)
	}
}
