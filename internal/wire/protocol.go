package wire

// A Protocol numbers the behavior that nodes expect of each other. A node states it when it identifies itself and when
// it joins. Unlike a feature level, it does not depend on the log.
type Protocol uint32

const (
	// CurrentProtocol is the protocol of this build. Raise it in every release, so that a later one can refuse that
	// release exactly.
	CurrentProtocol Protocol = 3
	// OldestProtocol is the oldest protocol that this build works with, that of 24a90669. Earlier releases state none.
	OldestProtocol Protocol = 2
)

// Supported reports whether this build works with a node of protocol p. A newer node makes that decision itself.
func (p Protocol) Supported() bool { return p >= OldestProtocol }

// OldestMaxLevel is the highest feature level of the release with [OldestProtocol]. A node's status has no protocol, so
// this number identifies the earlier releases there.
const OldestMaxLevel = 7

// UpgradePaths is the advice for a cluster with a member whose protocol is not supported.
const UpgradePaths = "either stop all nodes before you upgrade them, or first do a rolling upgrade to 24a90669; " +
	`see "Upgrading from an older release" in docs/operating/upgrading.md`
