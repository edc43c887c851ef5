package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/feature"
	"github.com/semanode/sema/testcluster/internal/workload"
)

// mix makes a chaos run combine random features, which replace those that its Workload selects. Only this
// package's tests use it, because a Redis gateway would link a Lua interpreter into the tests of its users.
type mix struct {
	// required is included in the features.
	required feature.Set
	// startGateway starts a Redis gateway on a client's machine.
	startGateway func(*Cluster, *Client) (addr string, stop func(), err error)

	// The remaining fields are drawn from the run's seed.
	features feature.Set
	quotas   quotas
	upgrade  upgradePlan
}

// drawn returns m with its random choices.
func (m mix) drawn(o ChaosOptions) *mix {
	chance := rand.New(rand.NewPCG(o.Seed, 10))
	m.features = feature.Draw(chance, m.required)
	if m.features.Has(feature.Quotas) {
		m.quotas = drawQuotas(chance, o.Workload.Semaphores)
	}
	if m.features.Has(feature.Upgrade) {
		m.upgrade = drawUpgrade(chance, o.Nodes, o.Duration)
	}
	m.features |= feature.Limits.If(chance.IntN(3) > 0) // drawn last, so that earlier seeds keep their other choices
	return &m
}

// String describes the random choices.
func (m *mix) String() string {
	text := "features: " + m.features.String()
	if m.features.Has(feature.Quotas) {
		text += fmt.Sprintf("; quotas %+v", m.quotas)
	}
	if m.features.Has(feature.Upgrade) {
		text += fmt.Sprintf("; feature levels %v", m.upgrade.levels)
	}
	return text
}

// grpcProtocol returns the protocol of a client machine's Go client, or 0 if it has no Go workers.
func (m *mix) grpcProtocol(machine string) oracle.Protocol {
	switch {
	case m.features.Has(feature.Unary) && (!m.features.Has(feature.Stream) || machine == "c2"):
		return oracle.OverUnary
	case m.features.Has(feature.Stream):
		return oracle.OverStream
	}
	return 0
}

// quotas are the limits of an access file. Zero means no limit.
type quotas struct{ holds, tickets, allHolds, allNames int }

// drawQuotas returns at least one quota, low enough that workers on this many names reach it.
func drawQuotas(chance *rand.Rand, names int) (q quotas) {
	maybe := func(low, high int) int { return chance.IntN(2) * (low + chance.IntN(high-low+1)) }
	for q.holds+q.allHolds+q.allNames == 0 { // a quota on waiters alone would not affect all protocols
		q = quotas{holds: maybe(3, 6), tickets: maybe(1, 4), allHolds: maybe(names, 2*names), allNames: maybe(max(1, names-2), names)}
	}
	return q
}

// identities are the access tokens of a run with quotas. Machine c1 has the first, and all others share the second.
var identities = sync.OnceValue(func() [2]access.Token { return [2]access.Token{access.NewToken(), access.NewToken()} })

// token returns the access token of a client machine, or "" if the run has no quotas.
func (m *mix) token(machine string) string {
	switch {
	case !m.features.Has(feature.Quotas):
		return ""
	case machine == "c1":
		return string(identities()[0])
	}
	return string(identities()[1])
}

// accessFile returns an access file that gives both identities all permissions.
func (q quotas) accessFile() []byte {
	limit := func(key string, value int) string {
		if value == 0 {
			return ""
		}
		return fmt.Sprintf("%s: %d, ", key, value)
	}
	return fmt.Appendf(nil, `identities:
  - {name: first, tokens: ["%v"]}
  - {name: second, tokens: ["%v"]}
rules:
  - {who: ["*"], names: [""], rights: [read, acquire, force]}
  - {who: ["*"], rights: [admin]}
limits: {%s%s}
cluster: {%s%s}
`, identities()[0].Hash(), identities()[1].Hash(),
		limit("holds", q.holds), limit("tickets", q.tickets), limit("holds", q.allHolds), limit("names", q.allNames))
}

// newMixedCluster starts the cluster of a run with a mix.
func (r *chaosRun) newMixedCluster(t *testing.T) *Cluster {
	m := r.opts.mix
	opts := r.opts.Options
	accessFile := ""
	if m.features.Has(feature.Quotas) {
		accessFile = filepath.Join(t.TempDir(), "access.yaml")
		if err := os.WriteFile(accessFile, m.quotas.accessFile(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.raises = make(chan raise)
	opts.Tune = func(cfg *cluster.Config) {
		cfg.AccessFile = accessFile
		cfg.InsecureTokens = accessFile != ""
		if m.features.Has(feature.Upgrade) {
			cfg.Host.Level = m.upgrade.levels[0]
			cfg.Host.BeforeRaiseLevel = r.beforeRaise(cfg.ID)
		}
		r.opts.Tune(cfg)
	}
	c := New(t, opts)
	c.tuneClient = func(machine string, cfg *client.Config) {
		cfg.Unary = m.grpcProtocol(machine) == oracle.OverUnary
		cfg.Token = m.token(machine)
		cfg.InsecureToken = accessFile != ""
	}
	return c
}

// runGateway runs a Redis gateway and its workers on a client's machine until work is done.
func (r *chaosRun) runGateway(work context.Context, w workload.Config, cl *Client, seed uint64) {
	addr, stop, err := r.opts.mix.startGateway(r.c, cl)
	if err != nil {
		r.c.tb.Errorf("starting a gateway on %s: %v", cl.Name, err)
		return
	}
	defer stop()
	dial := func(ctx context.Context) (net.Conn, error) { return cl.net.Dial(ctx, addr) }
	workload.RunRedisWorker(work, w, cl.Name+"-redis", dial, r.rec, seed)
}

// withMix draws the features of o.mix, and adds the upgrade to the faults and, if it is random, to the schedule.
func (o ChaosOptions) withMix(randomSchedule bool) ChaosOptions {
	o.mix = o.mix.drawn(o)
	o.Faults = append(slices.Clone(o.Faults), o.mix.upgrade.fault())
	if randomSchedule {
		o.Schedule = append(o.Schedule, o.mix.upgrade.steps...)
		o.Schedule.sort()
	}
	return o
}
