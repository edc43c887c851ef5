package transport

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/transport/semav1"
)

// InVain decides how a call is counted. SameMoment is how long before its deadline a wait may end
// and still count as timed out.
var InVain = countedError

const SameMoment = sameMoment

// LowerExchangeLimits lowers the limits of open calls and of waits in an exchange until the test
// ends. Call it before starting a server.
func LowerExchangeLimits(t testing.TB, open, waits int) {
	before, waitsBefore := maxOpen, maxWaits
	t.Cleanup(func() { maxOpen, maxWaits = before, waitsBefore })
	maxOpen, maxWaits = open, waits
}

// The memory that is reserved for a waiting call: without a goroutine, with one, and what is added
// if it is forwarded together with others.
const (
	StartedBytes  = startedBytes
	WaitBytes     = waitBytes
	HTTPWaitBytes = httpWaitBytes
	TogetherBytes = forwardedBytes
)

// SaveOver serves one call of the backup service over a given stream.
func SaveOver(b Backend, m *semav1.SaveRequest, stream grpc.ServerStreamingServer[semav1.SaveResponse]) error {
	return backupHandler{handler: newHandler(ServerConfig{NodeID: "n1", Backend: b}, context.Background())}.Save(m, stream)
}

// SaveStall is how long a client may stop reading its backup.
const SaveStall = saveStall

// Methods returns the full names of all methods of the server.
func (s *Server) Methods() (all []string) {
	for service, info := range s.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			all = append(all, "/"+service+"/"+m.Name)
		}
	}
	return all
}

// HasNeed reports whether a method is in the table of rights.
func HasNeed(method string) bool { _, ok := requirements[method]; return ok }

// MayCall returns the function that authorizes the calls of an exchange for this token.
func MayCall(control *access.Control, token string) func(*Call) error {
	c := &caller{control: control, token: token, from: "127.0.0.1:1"}
	return c.authorizeCall
}

const MaxTickets = maxTickets
