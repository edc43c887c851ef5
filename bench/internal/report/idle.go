package report

import (
	"fmt"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
)

// IdleUsage is the resource usage of a cluster whose clients only renew one lock each. Lists with a
// value per node start with the leader.
type IdleUsage struct {
	Column  string        `json:"column"`
	Clients int           `json:"clients"`
	TTL     time.Duration `json:"ttl"`
	Cores   Cores         `json:"cores"`
	Empty   []int64       `json:"empty"`   // resident bytes per node before the clients connected
	Nodes   []int64       `json:"nodes"`   // resident bytes per node
	Sockets []int64       `json:"sockets"` // open sockets per node
	Holders []int64       `json:"holders"` // resident bytes per client process
}

func sum(values []int64) (total float64) {
	for _, v := range values {
		total += float64(v)
	}
	return total
}

// IdleClients returns the resource usage with idle clients, with a column for each system.
func (d Data) IdleClients() string {
	if len(d.Idle) == 0 {
		return table{}.String()
	}
	pair := func(a, b float64) string { return stat.Figure(a) + ", " + stat.Figure(b) }
	t := table{
		{fmt.Sprintf("%s clients, TTL %v", count(d.Idle[0].Clients), d.Idle[0].TTL)},
		{"RSS of the leader and both followers, MB"},
		{"RSS per client in the cluster and in the client, kB"},
		{"cores used by the leader and both followers"},
		{"cores used by all clients"},
		{"sockets of the leader and both followers"},
	}
	for _, u := range d.Idle {
		clients := float64(u.Clients)
		for i, text := range []string{
			u.Column,
			pair(sum(u.Nodes[:1])/1e6, sum(u.Nodes[1:])/1e6),
			pair((sum(u.Nodes)-sum(u.Empty))/clients/1e3, sum(u.Holders)/clients/1e3),
			pair(u.Cores.Leader, u.Cores.Followers),
			stat.Figure(u.Cores.Load),
			count(int(u.Sockets[0])) + ", " + count(int(sum(u.Sockets[1:]))),
		} {
			t[i] = append(t[i], text)
		}
	}
	return t.String()
}
