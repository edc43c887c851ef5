package wire

// A Protocol numbers the behavior that nodes expect of each other. A node states it when it identifies itself and when
// it joins. Unlike a feature level, it does not depend on the log.
type Protocol uint32

const (
	// CurrentProtocol is the protocol of this build. Raise it in every release, so that a later one can refuse that
	// release exactly.
	CurrentProtocol Protocol = 2
	// OldestProtocol is the oldest protocol that this build works with. It stands for abcf784b, which states none.
	OldestProtocol Protocol = 1
)

// Supported reports whether this build works with a node of protocol p. A newer node makes that decision itself.
func (p Protocol) Supported() bool { return p >= OldestProtocol }

// ProtocolFromWire returns the protocol of a message's sender. abcf784b states none, so it is recognized by a field that
// the oldest releases lack. hasField is whether the message has that field.
func ProtocolFromWire(stated uint32, hasField bool) Protocol {
	if stated == 0 && hasField {
		return OldestProtocol
	}
	return Protocol(stated)
}

// UpgradePaths is the advice for a cluster with a member whose protocol is not supported.
const UpgradePaths = "either stop all nodes before you upgrade them, or first do a rolling upgrade to abcf784b; " +
	`see "Upgrading from an older release" in docs/operating/upgrading.md`
