//go:build linux

package nodes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// MetricsAddrs returns the addresses at which the nodes serve their metrics. It requires [Config.Metrics].
func (c *Cluster) MetricsAddrs() []string {
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.metricsAddr)
	}
	return addrs
}

// Commands returns how many commands the nodes have proposed to the log. It requires [Config.Metrics].
func (c *Cluster) Commands(ctx context.Context) (total float64, err error) {
	for _, n := range c.nodes {
		commands, err := n.metric(ctx, "sema_entry_commands_sum")
		if err != nil {
			return 0, fmt.Errorf("metrics of %s: %w", n.ID, err)
		}
		total += commands
	}
	return total, nil
}

// metric returns the value of a metric without labels.
func (n *Node) metric(ctx context.Context, name string) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.metricsAddr+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Accept-Encoding", "identity") // saves CPU time
	resp, err := n.transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("%s is missing", name)
}
