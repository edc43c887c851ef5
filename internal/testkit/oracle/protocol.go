package oracle

import "github.com/semanode/sema/fsm"

// Protocol is how a call reached the cluster. The zero value is a call within a node's process, or one
// whose protocol was not recorded.
type Protocol uint8

// The protocols.
const (
	OverStream Protocol = iota + 1 // the multiplexed gRPC stream
	OverUnary                      // one gRPC call for each request
	OverHTTP
	OverRedis // a Redis gateway
)

// level returns the feature level that the cluster needs to serve the call.
func (o *Op) level() int {
	c := fsm.Command{Terms: o.Terms.Pointer()}
	switch {
	case o.Protocol == OverRedis:
		c.Kind = fsm.Swap
	case o.Kind == SetLimit, o.Kind == ClearLimit:
		c.Kind = fsm.SetLimit
	case o.Kind == Revoke:
		c.Kind = fsm.Revoke
	}
	return c.Level()
}
