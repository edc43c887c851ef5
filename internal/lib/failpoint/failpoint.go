// Package failpoint deliberately breaks Sema's guarantees, to prove that the tests detect it. A
// failpoint is active only in a build with the tag "failpoint", and only while a test sets it. In every
// other build, On is constant false and the compiler removes the code that depends on it.
package failpoint

// Break identifies a deliberate bug.
type Break int32

// The available bugs. The default is Nothing.
const (
	Nothing              Break = iota
	EarlyExpiry                // locks expire one second early
	WallClock                  // a new leader continues cluster time by its wall clock
	TokenReset                 // after a restore, tokens begin at 1 again
	SnapshotsLate              // raft's main loop itself reads incoming snapshots, and does nothing else meanwhile
	RaftsTransfer              // leadership is transferred with raft's own mechanism, to any node
	RetryAcquires              // a repeated acquire counts as a new one
	StaleReads                 // every node serves a get from its local state
	AnyRelease                 // a release frees the current lock, regardless of its token
	TimeTaken                  // cluster time advances while there is no leader
	LongHolds                  // locks last twenty times as long as requested
	NoExpiry                   // the leader never reclaims an expired lock, even if a client is waiting
	LostTicket                 // the first waiter is sometimes dropped instead of served
	DeniedRelease              // a successful release returns "not held"
	LateLease                  // a client counts the TTL from the response instead of the request
	NoMargin                   // a lock has no margin for clock drift
	LineForgotten              // after every other leader change, queues are served in reverse order
	EarlyAcks                  // a leader commits entries that too few disks have
	UnsyncedLog                // a node does not sync its log
	StaleSenders               // a deposed leader continues to send entries, and followers accept them
	LostVotes                  // an initial member that lost its disk votes again
	SickLeader                 // a leader always waits for its own disk, and does not hand over if that hangs
	SilentNodes                // silent connections are not checked
	OneAddress                 // only one of the addresses of a name is used
	SlewedClock                // cluster time is measured by a clock that can be slewed
	BlockingLog                // logging blocks if the output is not read
	UnreachedLeader            // a leader that no other node can reach does not hand over
	TrustedProxyError          // a client mistakes a proxy's response for a node's
	ExtraPermit                // the permit limit is exceeded by one
	Overtaking                 // a request that fits bypasses the queue
	LongLeast                  // a released lock is kept an hour beyond its minimum hold time
	NoClockEntries             // an idle leader does not record cluster time in the log
	NoTransferEntry            // a leader does not record cluster time before it transfers leadership
	KeepBackoff                // a follower waits for gRPC's reconnect backoff before it contacts a new leader
	WholeRenewal               // a client renews all of its locks in one request, which succeeds or fails as a whole
	SilentGrant                // the leader sends grants through members that miss heartbeats
	RenewsPastCutoff           // renewals succeed after a lock's cutoff
	PartialRenewal             // a renewal after the cutoff reports success but does not extend the lease
	RevokeShortens             // a revocation moves the deadline to the cutoff
	NoRollBack                 // a later multi-lock keeps its reservations although an older request needs them
	ReservationIgnored         // reservations do not count against the permit limit
	RequeueAtTail              // a multi-lock joins each queue at its end instead of by ticket number
	RenewsOneName              // a renewal extends only one name of a multi-lock
	ReleasesOneName            // the last name of a multi-lock stays locked when the others are freed
	GrantsUnreserved           // a multi-lock is granted its last name even if that is not free
	ReservationsLost           // a snapshot omits the reservations of waiting multi-locks
	HistoryDrops               // the lock history omits some locks without reporting a gap
	HistoryRepeats             // the lock history records replayed entries again
	SwapOverwritesNative       // a swap changes exclusive locks that it did not create
	SwapUnchecked              // a swap ignores the expected token and deadline
	SwapRepeats                // a repeated swap counts as a new one
	ReclaimForgotten           // a repeated multi-lock does not report that its first copy reclaimed an expired lock
	LevelDropsGrants           // the leader discards the results of the entry that raises the feature level
	NamesUncounted             // the quota on names ignores those that waiting multi-locks have not reached yet
	OneLane                    // renewals and releases queue behind acquires
	ProbeLoop                  // a client closes the connection to a node that is slow to respond to a probe, and reconnects
	CopiesAccepted             // a copy of a running member takes its place, and the original's acknowledgements still count
	SilentDivergence           // a node replaces applied entries in its log
)
