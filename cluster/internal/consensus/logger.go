package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/system/errno"
)

// repeatAfter is how long a repeated message is suppressed.
const repeatAfter = time.Minute

// levels lowers the level of messages that raft logs as warnings or errors during every restart and
// election. Sema logs its own warning, once, when an operator has to act: when a node stops responding
// or there is no leader.
var levels = map[string]hclog.Level{
	// Another node is unreachable. The message includes the reason.
	"failed to heartbeat to":                  hclog.Info,
	"failed to appendEntries to":              hclog.Info,
	"failed to pipeline appendEntries":        hclog.Info,
	"failed to start pipeline replication to": hclog.Info,
	"failed to make requestVote RPC":          hclog.Info,
	"failed to contact":                       hclog.Debug, // repeats the others
	// Elections.
	"failed to contact quorum of nodes, stepping down":                                                               hclog.Info,
	"heartbeat timeout reached, starting election":                                                                   hclog.Info,
	"Election timeout reached, restarting election":                                                                  hclog.Info,
	"new leader elected, stepping down":                                                                              hclog.Info,
	"peer has newer term, stopping replication":                                                                      hclog.Info,
	"duplicate requestVote from":                                                                                     hclog.Info,
	"rejecting vote request since we have a leader":                                                                  hclog.Info,
	"rejecting vote request since our last term is greater":                                                          hclog.Info,
	"rejecting vote request since our last index is greater":                                                         hclog.Info,
	"rejecting pre-vote request since we have a leader":                                                              hclog.Info,
	"rejecting pre-vote request since our last term is greater":                                                      hclog.Info,
	"rejecting pre-vote request since our last index is greater":                                                     hclog.Info,
	"no known peers, aborting election":                                                                              hclog.Info,
	"not part of stable configuration, aborting election":                                                            hclog.Info,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": hclog.Info,
	// A follower is catching up.
	"failed to get previous log":                 hclog.Info,
	"previous log term mis-match":                hclog.Info,
	"clearing log suffix":                        hclog.Info,
	"appendEntries rejected, sending older logs": hclog.Info,
}

// connectionMessages lists the messages that are harmless if their cause is a closed connection.
var connectionMessages = []string{"failed to accept connection", "failed to decode incoming command", "failed to flush response"}

// levelOf returns the level at which to log a message that raft logs at the given level.
func levelOf(given hclog.Level, msg string, args []any) hclog.Level {
	if level, known := levels[msg]; known {
		return level
	}
	if !slices.Contains(connectionMessages, msg) {
		return given
	}
	for i := 1; i < len(args); i += 2 {
		if err, ok := args[i].(error); ok && isConnectionLost(err) {
			return hclog.Debug
		}
	}
	return given
}

// isConnectionLost reports whether err only means that the peer is gone or that this node is stopping.
// It also compares text, because the msgpack decoder does not wrap errors.
func isConnectionLost(err error) bool {
	if errors.Is(err, raft.ErrTransportShutdown) || errors.Is(err, net.ErrClosed) {
		return true
	}
	text := errno.Normalize(err.Error())
	return slices.ContainsFunc([]error{syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT,
		syscall.EHOSTUNREACH, syscall.ENETUNREACH, os.ErrDeadlineExceeded, io.EOF, io.ErrUnexpectedEOF}, func(end error) bool {
		return errors.Is(err, end) || strings.HasSuffix(text, ": "+end.Error())
	})
}

// dedupLogger adjusts the levels of raft's messages; see [levels]. It also suppresses the messages that
// raft repeats several times per second while other nodes are down, which could fill the disk. At debug
// level, nothing is suppressed.
type dedupLogger struct {
	hclog.Logger
	inCluster func() bool // until it returns true, raft's futile elections are not logged

	mu     sync.Mutex
	logged map[string]time.Time // by message and node
}

// repeatedLines lists the prefixes of the messages that raft repeats.
var repeatedLines = []string{
	"failed to heartbeat to", "failed to appendEntries to", "failed to pipeline appendEntries", "failed to start pipeline replication to",
	"failed to make requestVote RPC", "heartbeat timeout reached, starting election", "Election timeout reached, restarting election",
	"entering candidate state", "pre-vote campaign failed", "rejecting pre-vote request", "rejecting vote request",
}

// nodeKeys lists the fields that identify the node that a message is about.
var nodeKeys = []string{"peer", "target", "candidate", "from"}

func (l *dedupLogger) shouldLog(msg string, args []any) bool {
	if l.IsDebug() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if msg == "entering leader state" || msg == "entering follower state" { // after a state change, repeated messages are informative again
		clear(l.logged)
	}
	if !slices.ContainsFunc(repeatedLines, func(begin string) bool { return strings.HasPrefix(msg, begin) }) {
		return true
	}
	if !l.inCluster() {
		return false
	}
	line := msg
	for i := 0; i+1 < len(args); i += 2 {
		if name, ok := args[i].(string); ok && slices.Contains(nodeKeys, name) {
			line += fmt.Sprint(" ", args[i+1])
		}
	}
	if at, ok := l.logged[line]; ok && time.Since(at) < repeatAfter {
		return false
	}
	if l.logged == nil {
		l.logged = map[string]time.Time{}
	}
	l.logged[line] = time.Now()
	return true
}

func (l *dedupLogger) log(given hclog.Level, msg string, args []any) {
	if l.shouldLog(msg, args) {
		l.Logger.Log(levelOf(given, msg, args), msg, args...)
	}
}

// Info implements [hclog.Logger], as do the methods below.
func (l *dedupLogger) Info(msg string, args ...any) { l.log(hclog.Info, msg, args) }

func (l *dedupLogger) Warn(msg string, args ...any) { l.log(hclog.Warn, msg, args) }

func (l *dedupLogger) Error(msg string, args ...any) { l.log(hclog.Error, msg, args) }
