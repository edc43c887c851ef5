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

// Calls returns how many requests of a method, such as "Get", the node has completed. It requires [Config.Metrics].
func (n *Node) Calls(ctx context.Context, method string) (total float64, err error) {
	text, err := n.metrics(ctx)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(text) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.HasPrefix(series, "sema_calls_total{") || !strings.Contains(series, "method="+strconv.Quote(method)) {
			continue
		}
		calls, err := strconv.ParseFloat(value, 64)
		if err != nil {
			return 0, err
		}
		total += calls
	}
	return total, nil
}

// metric returns the value of a metric without labels.
func (n *Node) metric(ctx context.Context, name string) (float64, error) {
	text, err := n.metrics(ctx)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(text) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("%s is missing", name)
}

// metrics returns all metrics in Prometheus's text format.
func (n *Node) metrics(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.metricsAddr+"/metrics", nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Accept-Encoding", "identity") // saves CPU time
	resp, err := n.transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}
