// Package failpoint breaks promises of Sema on purpose, to show that its tests notice. It does so only
// in a build with the tag "failpoint", and there only while a test asks for it. In every other build
// On is the constant false, and the compiler leaves out the code that depends on it.
package failpoint

// Break is a way to break a promise.
type Break int32

// The promises that can be broken. Nothing is the default.
const (
	Nothing         Break = iota
	EarlyExpiry           // holds end one second too early
	WallClock             // a new leader continues cluster time by its wall clock
	TokenReset            // after a restore, tokens begin at 1 again
	SnapshotsLate         // raft's main loop itself reads incoming snapshots, and does nothing else meanwhile
	RaftsTransfer         // leadership is transferred in raft's own way, to any node
	RetryAcquires         // a repeated acquire counts as a new one
	StaleReads            // every node answers a get from its memory
	AnyRelease            // a release ends the current hold, whatever its token
	TimeTaken             // cluster time goes on while there is no leader
	LongHolds             // holds last twenty times as long as requested
	NoExpiry              // the leader ends no overdue hold, even if somebody waits
	LostTicket            // sometimes the head of a line is dropped when it should be served
	DeniedRelease         // a release is answered with "not held"
	LateLease             // a lock counts its timeout from the answer, not from the request
	NoMargin              // a lock has no margin for clock drift
	LineForgotten         // after every other change of leader, lines are served from the end
	EarlyAcks             // a leader commits entries that too few disks have
	UnsyncedLog           // a node does not sync its log
	StaleSenders          // a deposed leader continues to send entries, and followers accept them
	LostVotes             // a founding member that lost its disk votes again
	SickLeader            // a leader always waits for its own disk, and does not hand over if that hangs
	SilentNodes           // silent connections are not checked
	OneAddress            // only one of the addresses of a name is used
	SlewedClock           // cluster time is measured by a clock that can be slewed
	BlockingLog           // logging blocks if nobody reads the log
	UnreachedLeader       // a leader that no other node can reach does not hand over
	AnyWord               // a client takes a proxy's answer for that of a node
	ExtraPermit           // one more permit is given out than the holders tolerate
	Overtaking            // who fits is let in although others wait
	LongLeast             // a finished hold is kept for an hour more
	NoClockEntries        // an idle leader does not record cluster time in the log
	NoTransferEntry       // a leader does not record cluster time before it transfers leadership
	KeepBackoff           // a follower waits for gRPC's reconnect backoff before it contacts a new leader
	WholeRenewal          // a client renews all of its locks in one request, which succeeds or fails as a whole
	SilentGrant           // the leader sends grants through members that miss heartbeats
)
