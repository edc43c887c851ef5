// Package protocol is not meant for applications. It defines the messages between the conformance suite and a driver.
//
// The suite writes one [Command] per line to the driver's standard input, and the driver writes one [Event] per line
// to its standard output, both as JSON. tests/conformance/README.md is the specification.
package protocol

import "time"

// Micros is a duration, or a reading of CLOCK_MONOTONIC, in microseconds.
type Micros int64

// ToMicros converts a duration to its wire form.
func ToMicros(d time.Duration) Micros { return Micros(d.Microseconds()) }

// Duration converts m from its wire form.
func (m Micros) Duration() time.Duration { return time.Duration(m) * time.Microsecond }

// Op is the type of a command.
type Op string

// The commands.
const (
	OpOpen     Op = "open"     // create a client
	OpCopy     Op = "copy"     // copy a client; requires FeatureCopy
	OpAcquire  Op = "acquire"  // acquire a lock and enter its block
	OpCampaign Op = "campaign" // join an election until SIGTERM; requires FeatureCampaign
	OpSpread   Op = "spread"   // work on a share of the shards until SIGTERM; requires FeatureSpread
	OpRelease  Op = "release"  // leave the block, make a term fail, or end a cleanup
	OpCancel   Op = "cancel"   // interrupt the acquire, or leave the block; requires FeatureCancel
	OpSlew     Op = "slew"     // change the rate of the client's clock; requires FeatureSlew
	OpWatch    Op = "watch"    // watch all locks, and close the watch during a read; requires FeatureWatch
	OpPing     Op = "ping"     // respond from where the blocks run; requires FeaturePing
	OpShutdown Op = "shutdown" // run the client's documented shutdown sequence, and exit

	OpTouchToken   Op = "touch-token"   // renew a lock by its token; requires FeatureHandover
	OpReleaseToken Op = "release-token" // release a lock by its token; requires FeatureHandover
)

// Command is a message from the suite to a driver.
type Command struct {
	Op     Op     `json:"op"`
	ID     string `json:"id,omitempty"`     // acquire, release, cancel: identifies the acquisition
	Client string `json:"client,omitempty"` // open, copy: the new client; acquire, watch: the client to use

	Endpoints   []string `json:"endpoints,omitempty"`   // open
	AccessToken string   `json:"accessToken,omitempty"` // open; requires FeatureAccessToken
	TokenFile   string   `json:"tokenFile,omitempty"`   // open; requires FeatureJWT
	Logger      bool     `json:"logger,omitempty"`      // open: add a logger, if the client logs little without one
	From        string   `json:"from,omitempty"`        // copy: the original client

	CA         string `json:"ca,omitempty"`         // open: the path of a CA file, which enables TLS; requires FeatureTLS
	Cert       string `json:"cert,omitempty"`       // open: the path of a file with a client certificate and its key
	ServerName string `json:"serverName,omitempty"` // open: the name to verify instead of the endpoint's host

	Name    string  `json:"name,omitempty"`
	Owner   string  `json:"owner,omitempty"`
	TTL     Micros  `json:"ttl,omitempty"`
	Wait    *Micros `json:"wait,omitempty"` // nil waits without limit, zero tries once
	Permits int     `json:"permits,omitempty"`
	AtLeast Micros  `json:"atLeast,omitempty"` // minimum hold time
	AtMost  Micros  `json:"atMost,omitempty"`  // maximum hold time; requires FeatureCutoff
	Also    []Part  `json:"also,omitempty"`    // further names; requires FeatureMulti
	Object  string  `json:"object,omitempty"`  // acquires with the same value share a lock object; requires FeatureShare

	OneOf []string `json:"oneOf,omitempty"` // acquire: the members of a pool whose queue is Name; requires FeaturePool

	Shards []string `json:"shards,omitempty"` // spread

	Resume uint64 `json:"resume,omitempty,string"` // acquire: the token of a lock to resume instead; requires FeatureResume
	Token  uint64 `json:"token,omitempty,string"`  // touch-token, release-token

	Block Block `json:"block,omitempty"` // acquire, campaign, spread

	WindDown   Micros `json:"windDown,omitempty"`   // acquire: zero is the client's default; requires FeatureWindDown
	CheckEvery Micros `json:"checkEvery,omitempty"` // acquire: see [Command.Interval]

	PPM int `json:"ppm,omitempty"` // slew: parts per million by which the clock runs slow
}

// Interval returns how often the block of an acquire checks its lock.
func (c Command) Interval() time.Duration { return max(c.CheckEvery.Duration(), CheckInterval) }

// Block selects a variant of the code that runs under a lock. The default block only checks its lock.
type Block string

// The variants.
const (
	BlockSignal     Block = "signal"     // checks only the state of the lock's signal, context or event
	BlockBackground Block = "background" // leaves work behind that continues until the client stops it
	BlockGraceful   Block = "graceful"   // reports EventStopping at a shutdown, and continues until OpRelease
	BlockReentering Block = "reentering" // first waits for its own lock, until the client reports the deadlock
	BlockDetaching  Block = "detaching"  // detaches the lock at once; requires FeatureResume or FeatureHandover
	BlockIgnoring   Block = "ignoring"   // only for a campaign: a term ignores its notification, and continues until OpRelease
	BlockFailing    Block = "failing"    // like BlockGraceful in a campaign or a spread, but ends with CleanupFailure
)

// CleansUp reports whether the work of a campaign or a spread has a cleanup that lasts until [OpRelease]. That requires
// [FeatureCleanup].
func (b Block) CleansUp() bool { return b == BlockGraceful || b == BlockFailing }

// CleanupFailure is the message of the error that ends a [BlockFailing].
const CleanupFailure = "the suite made this cleanup fail"

// Part is one name of a multi-lock.
type Part struct {
	Name    string `json:"name"`
	Permits int    `json:"permits,omitempty"`
}

// Parts returns all names of an acquire in order.
func (c Command) Parts() []Part { return append([]Part{{c.Name, c.Permits}}, c.Also...) }

// EventType is the type of an event.
type EventType string

// The events.
const (
	EventReady    EventType = "ready"    // the driver's first message
	EventAcquired EventType = "acquired" // the block was entered
	EventLost     EventType = "lost"     // the client notified the block that the lock is lost
	EventStopping EventType = "stopping" // a BlockGraceful or BlockFailing was notified that it must stop
	EventEnded    EventType = "ended"    // the last event of every acquisition
	EventWatched  EventType = "watched"  // the response to OpWatch
	EventPong     EventType = "pong"     // the response to OpPing
	EventSlewed   EventType = "slewed"   // the response to OpSlew
)

// Event is a message from a driver to the suite.
type Event struct {
	Type EventType `json:"event"`
	ID   string    `json:"id,omitempty"`

	Features []Feature `json:"features,omitempty"` // ready

	Token uint64 `json:"token,omitempty,string"` // acquired
	At    Micros `json:"at,omitempty"`           // acquired, ended: read inside the block, at its start or its end

	Name string `json:"name,omitempty"` // acquired: the lock's name according to the client; required only for a pool
	// In all events of an OpSpread, Name is the shard and Token is set.

	Outcome   Outcome `json:"outcome,omitempty"`   // ended
	Reason    Reason  `json:"reason,omitempty"`    // ended: set if the outcome is Lost because of a cutoff
	Confirmed Micros  `json:"confirmed,omitempty"` // ended: read before the last successful check of the lock
	Error     string  `json:"error,omitempty"`     // ended: for the log only; watched: empty on success

	Lag Micros `json:"lag,omitempty"` // slewed: how far behind the last reading of the slewed clock was
}

// Outcome is the result of an acquisition as the client reported it to the program.
type Outcome string

// The outcomes.
const (
	Released    Outcome = "released"    // the block ended and the client reported no loss
	Lost        Outcome = "lost"        // the client reported that the lock was lost
	Busy        Outcome = "busy"        // the lock was not acquired in time
	Unavailable Outcome = "unavailable" // the cluster did not respond in time
	Canceled    Outcome = "canceled"    // OpCancel interrupted the acquire or the block
	Aborted     Outcome = "aborted"     // OpCancel killed a block before its EventAcquired, or a cleanup was cut short
	Failed      Outcome = "failed"      // any other error
)

// Reason is the cause that the client reported for stopping a block whose lock was still held.
type Reason string

// The reasons.
const (
	Maximum Reason = "maximum" // the maximum hold time has passed
	Revoked Reason = "revoked" // the lock was revoked
)

// Feature is an optional capability of a driver. The suite skips scenarios that require a missing one.
type Feature string

// The features.
const (
	FeatureInProcess   Feature = "in-process"   // the block can check the lock, or is stopped in time even if the client is paused
	FeatureCancel      Feature = "cancel"       // a pending acquire can be interrupted
	FeatureSlew        Feature = "slew"         // the driver can slew the clock that the client reads
	FeatureCopy        Feature = "copy"         // a client can be copied
	FeatureShare       Feature = "share"        // concurrent blocks can share a lock object
	FeatureCutoff      Feature = "cutoff"       // the client supports a maximum hold time and reports revocations
	FeatureMulti       Feature = "multi"        // the client supports multi-locks
	FeaturePool        Feature = "pool"         // the client can acquire any one member of a pool
	FeaturePatientTry  Feature = "patient-try"  // a single try has no time limit while no node responds
	FeatureWatch       Feature = "watch"        // a watch can be closed while the program continues
	FeatureBurst       Feature = "burst"        // dozens of concurrent acquisitions are cheap
	FeatureBatch       Feature = "batch"        // concurrent calls share requests to /v1/batch
	FeatureOrdered     Feature = "ordered"      // acquires reach the client in the order of their commands
	FeatureBlocks      Feature = "blocks"       // the block variants and the shutdown command
	FeaturePing        Feature = "ping"         // the ping command
	FeatureTLS         Feature = "tls"          // the TLS settings of the open command
	FeatureAccessToken Feature = "access-token" // the access token of the open command
	FeatureJWT         Feature = "jwt"          // the token file of the open command, and the name of a watch
	FeatureWindDown    Feature = "wind-down"    // the client can report a loss early
	FeaturePromptLoss  Feature = "prompt-loss"  // after a loss, a block's result does not wait for a slow release
	FeatureCampaign    Feature = "campaign"     // the campaign command
	FeatureSpread      Feature = "spread"       // the spread command
	FeatureCleanup     Feature = "cleanup"      // a cleanup may outlast the TTL; see Block.CleansUp
	FeatureResume      Feature = "resume"       // a lock can be detached, and resumed by its token
	FeatureHandover    Feature = "handover"     // a lock can be detached, and renewed and released by its token
)

// WarningsEnv is set for a driver that must copy its client's warnings to standard error. Others may do so too.
const WarningsEnv = "CONFORMANCE_WARNINGS"
