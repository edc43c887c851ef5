package consensus

import (
	"bytes"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Failed elections are logged once per minute and node, and not at all before the node is in a cluster.
func TestLoggerSuppressesRepeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		entered := false
		log := &dedupLogger{Logger: hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info}), inCluster: func() bool { return entered }}
		lines := func() int {
			defer out.Reset()
			return strings.Count(out.String(), "\n")
		}
		alone := func(d time.Duration) {
			for range d / time.Second {
				log.Warn("Election timeout reached, restarting election")
				log.Info("entering candidate state", "node", "n1", "term", 2)
				for _, other := range []string{"n2", "n3"} {
					log.Error("failed to make requestVote RPC", "target", other, "error", errors.New("refused"))
				}
				time.Sleep(time.Second)
			}
		}
		if alone(10 * time.Minute); lines() != 0 {
			t.Error("elections were logged before the node was in a cluster")
		}
		entered = true
		if alone(30 * time.Second); lines() != 4 {
			t.Error("want each message logged once")
		}
		if alone(10 * time.Minute); out.Len() == 0 || lines() > 44 {
			t.Error("want each message logged once per minute")
		}
		log.Info("entering follower state")
		log.Info("entering candidate state")
		log.Error("failed to take snapshot", "error", errors.New("disk"))
		log.Error("failed to take snapshot", "error", errors.New("disk"))
		if lines() != 4 {
			t.Error("new messages were suppressed")
		}
		log.SetLevel(hclog.Debug)
		if alone(time.Minute); lines() != 240 {
			t.Error("messages were suppressed at debug level")
		}
	})
}

// Messages caused by another node's restart are downgraded. Local failures remain errors.
func TestRaftLogLevels(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	log := &dedupLogger{Logger: hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info}), inCluster: func() bool { return true }}
	reset := &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
	for _, tc := range []struct {
		msg  string
		err  error
		want string
	}{
		{"failed to decode incoming command", reset, ""},
		{"failed to decode incoming command", errors.New("msgpack decode error [pos 7]: " + reset.Error()), ""}, // as the decoder has it
		{"failed to decode incoming command", errors.New("msgpack decode error [pos 7]: unexpected EOF"), ""},
		{"failed to decode incoming command", raft.ErrTransportShutdown, ""},
		{"failed to flush response", &net.OpError{Op: "write", Net: "tcp", Err: os.NewSyscallError("write", syscall.EPIPE)}, ""},
		{"failed to accept connection", &net.OpError{Op: "accept", Net: "tcp", Err: net.ErrClosed}, ""}, // this node stops
		{"failed to accept connection", &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", syscall.EMFILE)}, "[ERROR]"},
		{"failed to decode incoming command", errors.New("unknown rpc type 9"), "[ERROR]"},
		{"failed to decode incoming command", errors.New("msgpack decode error [pos 7]: only encoded map or array can be decoded into a struct"), "[ERROR]"},
		{"failed to heartbeat to", reset, "[INFO]"},
		{"failed to take snapshot", reset, "[ERROR]"},
		{"failed to get log", errors.New("disk"), "[ERROR]"},
	} {
		out.Reset()
		log.Error(tc.msg, "error", tc.err)
		got := out.String()
		unexpectedOutput := tc.want == "" && got != ""
		if !strings.Contains(got, tc.want) || unexpectedOutput {
			t.Errorf("%s: %v is logged as %q, want %q", tc.msg, tc.err, got, tc.want)
		}
	}
}
