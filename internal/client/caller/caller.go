package caller

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/wire"
)

// A Caller sends calls to the cluster and retries them until it gets a response or the context is done. It is safe for
// concurrent use.
type Caller struct {
	nodes           *nodes
	tryTimeout      time.Duration
	backoffBase     time.Duration
	backoffMax      time.Duration
	budget          *retry.Budget
	log             hclog.Logger
	first           *firstResponse
	tracer          trace.Tracer               // nil without tracing
	attempts        session.Allocator          // for Swap and SetLimit
	convertNoLeader func(*NoLeaderError) error // may be nil
	life            context.Context            // canceled by Close
	end             context.CancelFunc
}

var _ wire.ClientAPI = (*Caller)(nil)

// New returns a Caller for the cluster at cfg.Addresses. It does not connect before the first call.
func New(cfg Config) (*Caller, error) {
	nodes, err := newNodes(cfg)
	if err != nil {
		return nil, err
	}
	return newCaller(cfg, nodes), nil
}

// NewLocal returns a Caller for a node in the same process.
func NewLocal(cfg Config, svc rpcclient.Services) *Caller {
	return newCaller(cfg, localNodes(svc))
}

func newCaller(cfg Config, nodes *nodes) *Caller {
	c := &Caller{
		nodes:           nodes,
		tryTimeout:      cfg.TryTimeout,
		backoffBase:     cfg.BackoffBase,
		backoffMax:      cfg.BackoffMax,
		budget:          retry.NewBudget(),
		log:             cfg.Logger,
		first:           newFirstResponse(nodes, cfg.WarnNoResponse),
		attempts:        session.NewClientAllocator(),
		convertNoLeader: cfg.ConvertNoLeader,
	}
	c.life, c.end = context.WithCancel(context.Background())
	if cfg.TracerProvider != nil {
		c.tracer = cfg.TracerProvider.Tracer(wire.TracerName)
	}
	return c
}

// Close closes the connections. Pending calls fail with [sema.ErrClosed], or with [sema.ErrOutcomeUnknown] if they may
// have taken effect. Close does not wait for background work; see [Caller.AwaitClosed].
func (c *Caller) Close() error {
	err := c.nodes.close()
	c.end()
	return err
}

// AwaitClosed waits until the background work has ended after Close. A replaced connection stays open for its pending
// renewals and releases, so cancel those first.
func (c *Caller) AwaitClosed() {
	c.nodes.closing.Wait()
	c.first.close()
}
