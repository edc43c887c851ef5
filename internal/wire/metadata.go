package wire

// The metadata keys of the protocol. Package transport documents them.
const (
	ForwardedKey  = "sema-forwarded"
	FreeProbesKey = "sema-free-probes" // only the Go client of abcf784b reads it
	IDOnlyKey     = "sema-id-only"
	LeaderKey     = "sema-leader"
	NodeKey       = "sema-node"
)
