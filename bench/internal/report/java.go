package report

import (
	"fmt"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// javaLibraries names the library that each column's Java client uses.
var javaLibraries = map[string]string{Ours: Ours, "ZooKeeper": "Curator", "Redis": "Redisson"}

var (
	javaOwnLocks  = cycles(workload.Java, workers)
	javaOneLock   = workload.Case{Mode: load.Handoff, Clients: workload.Java, Workers: 16}
	javaOneThread = cycles(workload.Java, 1)

	javaCases = []workload.Case{javaOwnLocks, javaOneLock, javaOneThread}
)

// Java compares the Java client with Curator and Redisson.
func (d Data) Java() string {
	t := table{{"threads", "library", "cycles/s", "Sema's ratio", "client CPU per cycle, µs"}}
	for _, of := range javaCases {
		name := javaTitle(of)
		for _, column := range []string{Ours, "ZooKeeper", "Redis"} {
			c := d.best(of, column)
			if len(c.runs) == 0 {
				continue
			}
			t = append(t, []string{name, javaLibraries[column], rate(c), d.oursOver(of, column), median(c, clientCPU)})
			name = ""
		}
	}
	return t.String()
}

func javaTitle(c workload.Case) string {
	switch {
	case c.Workers == 1:
		return "1"
	case c.Mode == load.Handoff:
		return count(c.Workers) + ", one lock"
	}
	return count(c.Workers) + ", a lock each"
}

// JavaCapacity is the state of one Java client that holds many locks and has many waiters.
type JavaCapacity struct {
	Locks    int           `json:"locks"`
	TTL      time.Duration `json:"ttl"`
	Duration time.Duration `json:"duration"` // for which all locks were held and all waiters were queued
	Lost     int           `json:"lost"`
	Waiters  int           `json:"waiters"`
	// SocketsBefore and Sockets are the open sockets of the JVM without and with the waiters.
	SocketsBefore int64 `json:"socketsBefore"`
	Sockets       int64 `json:"sockets"`
	Cores         Cores `json:"cores"`
}

// JavaLimits returns the results of [JavaCapacity].
func (d Data) JavaLimits() string {
	c := d.Capacity
	if c == nil {
		return notMeasured
	}
	return table{
		{"one client", "result"},
		{
			fmt.Sprintf("holds %s locks with a TTL of %v for %v", count(c.Locks), c.TTL, c.Duration),
			count(c.Lost) + " lost",
		},
		{
			fmt.Sprintf("queues %s virtual threads", count(c.Waiters)),
			fmt.Sprintf("%d open sockets before, %d after", c.SocketsBefore, c.Sockets),
		},
		{"cores used by the client and the leader", stat.Figure(c.Cores.Load) + ", " + stat.Figure(c.Cores.Leader)},
	}.String()
}
