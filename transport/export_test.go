package transport

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// LowerExchangeLimits lowers a multiplexed stream's limits on open and waiting calls until the test
// ends. Call it before starting a server.
func LowerExchangeLimits(t testing.TB, open, waits int) {
	before := maxOpen
	waitsBefore := maxWaits
	t.Cleanup(func() {
		maxOpen = before
		maxWaits = waitsBefore
	})
	maxOpen = open
	maxWaits = waits
}

// SaveStallTimeout is how long a client may stop reading its backup.
const SaveStallTimeout = saveStallTimeout

// Methods returns the full names of all methods of the server.
func (s *Server) Methods() (all []string) {
	for service, info := range s.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			all = append(all, "/"+service+"/"+m.Name)
		}
	}
	return all
}

const MaxTickets = maxTickets

// SaveOver serves one call of the backup service over the given stream.
func SaveOver(b wire.Backend, m *semav1.SaveRequest, stream grpc.ServerStreamingServer[semav1.SaveResponse]) error {
	return NewLocal(ServerConfig{NodeID: "n1", Backend: b}).handler.Save(m, stream)
}
