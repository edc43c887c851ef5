package retry

import "time"

// This file has the timeouts of the Go client. Nodes use those of connections too, when they forward calls.

// The lease contract in docs/concepts/guarantees.md fixes these for all clients. No estimate of the load extends them.
const (
	// MaxResponseTime is the slowest response that the contract covers. A client keeps a silent connection for longer.
	MaxResponseTime = 10 * time.Second
	// OpenTryTime is how long a try of a renewal stays open. Its node may first have to wait for an election.
	OpenTryTime = MaxResponseTime + 5*time.Second
	// WaiterSwitchTime is how long a waiter stays at a silent node. The cluster keeps its position for 5 s.
	WaiterSwitchTime = 3 * time.Second
)

// SwitchTime returns how long a renewal waits for one node before it also tries the next.
func SwitchTime(ttl time.Duration) time.Duration { return min(max(ttl/15, MinTryTimeout), TryTimeout) }

// Calls.
const (
	TryTimeout     = 2 * time.Second        // the default time for one node
	MinTryTimeout  = 100 * time.Millisecond // the least time for one node, however close the call's deadline is
	CleanupTimeout = 5 * time.Second        // for a release or undo whose caller has given up
	LookupTimeout  = 3 * time.Second        // for resolving host names
)

// Connections.
const (
	ConnectTimeout   = 500 * time.Millisecond // how long a call waits for a connection before it tries another node
	FirstByteTimeout = 2 * time.Second        // how long a new connection to a load balancer may stay silent at first
	AvoidTime        = 10 * time.Second       // how long an unreachable address is avoided
	EagerRedialTime  = 3 * time.Second        // how long retries redial a node although another one is connected
	// CutOffAvoidTime is how long a waiter prefers nodes that are still connecting to the one that has lost the leader. The
	// last connection attempt then ends within WaiterSwitchTime.
	CutOffAvoidTime = WaiterSwitchTime - ConnectTimeout
	// DialTimeout is long enough for a node that all clients dial at once. A longer one would delay recovery from a
	// partition, because TCP retransmits less and less often.
	DialTimeout = 7 * time.Second
	// PingInterval and PingTimeout detect a vanished host even if no call is pending. The interval is longer than that of
	// renewals with the default TTL, so that a holder does not send a ping with each of them.
	PingInterval, PingTimeout = 12 * time.Second, MaxResponseTime + time.Second
)

// New connections to a client's only endpoint, while its node has no leader.
const (
	// MinLeaderSearchPause precedes the first one. Most elections end sooner, and a waiter's queue position lasts longer.
	MinLeaderSearchPause = time.Second
	// MaxLeaderSearchPause keeps the later ones within the documented time to reconnect.
	MaxLeaderSearchPause = 4 * time.Second
	// LeaderSearchTime is how long the search continues after a failed try. A pending call fails again within that time.
	LeaderSearchTime = 5 * time.Second
)

// The pause after a hinted address has failed the check of its cluster ID doubles between these limits.
const MinClusterCheckPause, MaxClusterCheckPause = time.Second, time.Minute

// Probes of a node that has pending calls and sends nothing.
const (
	CheckInterval      = 350 * time.Millisecond // how often its connection is checked
	ProbeInterval      = 3 * CheckInterval      // between two probes, unless a new call has started
	MinProbeTimeout    = 400 * time.Millisecond // for a nearby, idle node
	MaxDistanceTimeout = 2 * time.Second        // for a distant one
	WaiterProbeTimeout = WaiterSwitchTime - ProbeInterval - MinTryTimeout
	// MaxSilence and MaxLoadTimeout limit the silence before a probe and the probe's timeout, so that leaving a busy node
	// that freezes stays within the bound on availability.
	MaxSilence, MaxLoadTimeout = 5 * time.Second, 3 * time.Second
	// MaxLagTimeout replaces those limits while this process lacks CPU time.
	MaxLagTimeout = 8 * time.Second
	// LateProbeTime is how long a connection between nodes stays open after a probe has timed out.
	LateProbeTime = 4 * time.Second
)
