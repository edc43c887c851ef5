package wire

// The metadata keys of the protocol. See the package documentation.
const (
	ForwardedKey = "sema-forwarded"
	LeaderKey    = "sema-leader"
	NodeKey      = "sema-node"
)
