package admincmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/system/tuning"
	"github.com/semanode/sema/internal/testkit/load"
)

const benchHelp = `Bench generates load and reports throughput and latency (p50, p99 and max, in
milliseconds). Each worker repeats one cycle, chosen with --mode:

  cycle    acquire and release its own lock
  handoff  queue for one contended lock and release it; latency is the wait
  poll     try to acquire a lock that another client holds
  touch    renew a lock that it holds
  mixed    in turn: 4 cycles, 3 renewals, 2 polls and 1 get, each one cycle

Without --rate, workers run back to back. That finds the maximum throughput but
understates latency, because a stall counts only once per worker. With --rate,
latency is measured from each cycle's scheduled start, as independent clients
would see it. Choose a rate well below the maximum, and enough workers that some
are always idle. Latency excludes the warm-up, failed cycles ("errors") and
scheduled cycles that never started ("unfinished").

--permits and --shared apply to the cycle, handoff and touch modes. Lock names
start with "bench/", and the locks are released at the end. --rpc-timeout limits
the first request, the requests in flight at the end, and that release. Progress
goes to stderr. Ctrl-C prints the result so far and exits with 1.` + output.DocsLink + "docs/concepts/benchmarks.md"

func NewBench() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "bench",
		Short:      "Measure the throughput and latency of a cluster",
		SuggestFor: strings.Fields("benchmark perf load measure stress"),
		Long:       benchHelp,
		Example: `  semanode bench --workers 256 --duration 30s
  semanode bench --mode handoff --workers 64
  semanode bench --mode handoff --workers 64 --permits 8
  semanode bench --mode mixed --rate 2000 --workers 256 -o json | jq .p99Ms`,
		Args: cobra.NoArgs,
	}
	b := benchCmd{mode: settings.Choice{Value: string(load.Cycle)}}
	for _, mode := range load.Modes() {
		b.mode.Words = append(b.mode.Words, string(mode))
	}
	settings.AddChoice(cmd, &b.mode, "mode", "m", "`MODE` of the workload")
	cmd.Flags().IntVarP(&b.config.Workers, "workers", "w", 64, fmt.Sprintf("number of concurrent workers, 1 to %d", load.MaxWorkers))
	cmd.Flags().DurationVarP(&b.config.Duration, "duration", "d", 10*time.Second, "how long to measure, at most 24h")
	cmd.Flags().DurationVar(&b.config.Warmup, "warmup", 2*time.Second, "how long to run before measuring")
	cmd.Flags().Float64Var(&b.config.Rate, "rate", 0, "start `N` cycles per second in total (default no limit)")
	cmd.Flags().IntVar(&b.clients, "clients", 1, fmt.Sprintf("number of clients that the workers share, 1 to %d", maxBenchClients))
	settings.AddTTL(cmd, &b.ttl)
	b.terms = settings.AddPermits(cmd)
	cmd.Flags().IntVar(&b.processors, "processors", 0, "use `N` CPUs; 0 means half of them, or $GOMAXPROCS if set")
	cmd.Flags().BoolVarP(&b.quiet, "quiet", "q", false, "do not report progress")
	b.conn = connect.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return b.run(cmd) }
	return cmd
}

// maxBenchClients limits the connections of one command.
const maxBenchClients = 1000

type benchCmd struct {
	conn    *connect.Flags
	config  load.Config
	mode    settings.Choice
	clients int
	ttl     time.Duration
	terms   *settings.TermsFlags
	quiet   bool

	processors int // 0 means half of the CPUs
}

// validate returns all errors in the flags, joined.
func (b *benchCmd) validate() error {
	var clients, timeoutErr, modeErr error
	if b.clients < 1 || b.clients > min(max(b.config.Workers, 1), maxBenchClients) {
		clients = settings.Invalid("clients", b.clients, "1 to %d, and at most --workers", maxBenchClients)
	}
	if b.conn.Timeout <= 0 || b.conn.Timeout > load.MaxDuration {
		timeoutErr = settings.Invalid("rpc-timeout", b.conn.Timeout, "more than 0, at most %v", load.MaxDuration)
	}
	if terms := b.terms.Terms(); !terms.Exclusive() && (b.config.Mode == load.Poll || b.config.Mode == load.Mixed) {
		modeErr = settings.Invalid("mode", b.config.Mode,
			"cycle, handoff or touch when --permits or --shared is set: the other modes need an exclusive lock")
	}
	return errors.Join(b.config.Validate(), clients, settings.ValidateProcessors(b.processors),
		sema.ValidateTimeout(b.ttl), b.terms.Validate(""), modeErr, timeoutErr)
}

// run runs the benchmark and prints the result, even if it was interrupted.
func (b *benchCmd) run(cmd *cobra.Command) (err error) {
	b.config.Mode = load.Mode(b.mode.Value)
	b.config.Prefix = load.NewPrefix()
	if err := b.validate(); err != nil {
		return err
	}
	b.config.Patience = b.conn.Timeout
	tuning.Processors(b.processors)
	tuning.HeapFloor()
	terms := b.terms.Terms()
	clients, err := b.connectAll(cmd)
	defer func() {
		for _, c := range clients {
			err = errors.Join(err, c.Close())
		}
	}()
	if err != nil {
		return err
	}
	if !b.quiet {
		t := output.NewNotifier(cmd.ErrOrStderr())
		defer t.Flush()
		b.config.Progress = func(p load.Progress) { t.Println(b.progressLine(p)) }
	}
	result, err := load.Run(cmd.Context(), b.config, func(worker int) (load.Locker, error) {
		return load.NewClientLocker(clients[worker%len(clients)].Client,
			fmt.Sprintf("%s/%d", b.config.Prefix, worker), b.ttl, terms), nil
	})
	if result.Workers == 0 { // nothing was measured
		return err
	}
	printed := printBench(b.conn.Printer(), benchJSON{Result: result, Clients: b.clients, Permits: terms.Permits, Shared: terms.Shared})
	return errors.Join(err, printed, b.checkResult(cmd.Context(), result))
}

// connectAll creates the clients and waits until each is connected. On error it also returns the
// clients created so far, which the caller must close.
func (b *benchCmd) connectAll(cmd *cobra.Command) (clients []*connect.Conn, err error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), b.conn.Timeout)
	defer cancel()
	ctx, finish := b.conn.WatchListeners(ctx, cmd)
	defer func() { err = finish(err) }()
	for range b.clients {
		c, err := b.conn.Open()
		if err != nil {
			return clients, err
		}
		clients = append(clients, c)
		if _, err := c.Get(ctx, b.config.Prefix); err != nil && !errors.Is(err, sema.ErrNotFound) {
			return clients, err
		}
	}
	return clients, nil
}

// checkResult returns an error if the run was interrupted or measured nothing.
func (b *benchCmd) checkResult(ctx context.Context, r load.Result) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w after %gs of %v", context.Cause(ctx), r.Seconds, b.config.Duration)
	case r.Cycles > 0 && r.Samples > 0:
		return nil
	case r.Cycles == 0 && r.Errors > 0:
		return fmt.Errorf("nothing was measured: %d cycles failed, for example: %s", r.Errors, r.ErrorTexts[0])
	}
	return fmt.Errorf("no latency samples: no %s started and finished during the measurement; use a longer --duration", b.config.Mode)
}
