package nodeconn

import (
	"time"

	"google.golang.org/grpc/metadata"
)

// DetectProxy examines the header of a response on c. A node sends no Date over gRPC, and an HTTP proxy must add one
// (RFC 9110, section 6.6.1). HAProxy does not, but it can close the streams of a failed node itself.
func DetectProxy(c *Conn, header metadata.MD) {
	if len(header["date"]) > 0 {
		c.proxiedOnce.Do(func() { close(c.proxied) })
	}
}

// Proxied returns a channel that is closed once c is known to lead to an HTTP proxy.
func Proxied(c *Conn) <-chan struct{} { return c.proxied }

// ProbeTimeout returns how long a probe may take at the node's distance and under the current load.
func ProbeTimeout(c *Conn) time.Duration { return c.latency.probeTimeout() }

// Remeasure reports that calls have left a silent stream of c. It makes c update [ProbeTimeout] with one probe, even if the
// connection is not silent.
func Remeasure(c *Conn) {
	c.latency.abandon()
	c.remeasure.Store(true)
}
