package cluster

import (
	"io"
	"log/slog"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/semaslog"
)

// failedVoteRequest is the message with which the Raft library reports a peer that did not respond in an election.
const failedVoteRequest = "failed to make requestVote RPC"

// newDefaultLogger returns the logger of [NewConfig].
func newDefaultLogger() hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	logger.RegisterSink(&quietRaftSink{next: semaslog.New(slog.Default())})
	return logger
}

// quietRaftSink lowers the Raft library's Info messages to Debug, because it logs a dozen of them in a healthy election.
// The node's own Info messages keep their level, since they include the audit log and the recovery from each warning.
type quietRaftSink struct{ next hclog.Logger }

// Accept implements [hclog.SinkAdapter].
func (s *quietRaftSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	fromRaft := name == "raft" || strings.HasSuffix(name, ".raft")
	// After a restart without a majority, no other message names the missing peers.
	namesMissingPeer := msg == failedVoteRequest
	if fromRaft && level == hclog.Info && !namesMissingPeer {
		level = hclog.Debug
	}
	s.next.ResetNamed(name).Log(level, msg, args...)
}
