package wire

// The metadata keys of the protocol. Package transport documents them.
const (
	ForwardedKey = "sema-forwarded"
	IDOnlyKey    = "sema-id-only"
	LeaderKey    = "sema-leader"
	NodeKey      = "sema-node"
)
