package wire

// The metadata keys of the protocol. Package transport documents them.
const (
	ForwardedKey = "sema-forwarded"
	LeaderKey    = "sema-leader"
	NodeKey      = "sema-node"
)
