package dispatch

import (
	"fmt"

	"github.com/semanode/sema/internal/server/access"
)

// containPanic calls execute, and turns the panic of a read into an error. Its client would otherwise repeat the read
// until every node has crashed. Any other request may have left a change unfinished, so its panic ends the process.
//
// The code of a read must therefore defer every unlock, and leave shared state valid at every point.
func (r *request) containPanic(execute func() error) (err error) {
	cfg := &r.caller.d.cfg
	isRead := r.command.right == access.Read || r.command == cmdCountHolds
	if isRead && cfg.OnReadPanic != nil {
		defer func() {
			if value := recover(); value != nil {
				cfg.OnReadPanic(r.command.method, value)
				err = fmt.Errorf("internal error: see the log of node %s", cfg.NodeID)
			}
		}()
	}
	return execute()
}
