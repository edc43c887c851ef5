package redis

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/wire"
)

// metrics is the collector of a Server.
type metrics struct {
	all        []prometheus.Collector
	unregister func()

	commands     map[string]commandMetrics // by name; "" stands for all unsupported commands
	seconds      prometheus.Histogram
	failures     *prometheus.CounterVec
	limits       *prometheus.CounterVec
	authFailures prometheus.Counter
	applied      prometheus.Counter
	conflicts    prometheus.Counter
	failedSwaps  prometheus.Counter
}

type commandMetrics struct{ ok, failed prometheus.Counter }

func newMetrics(s *Server) *metrics {
	m := &metrics{commands: make(map[string]commandMetrics)}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		vec := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		m.all = append(m.all, vec)
		return vec
	}
	gauge := func(name, help string, value func() int) {
		m.all = append(m.all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return float64(value()) }))
	}

	total := counter("sema_redis_commands_total", "Redis commands, by whether the reply was an error.", "command", "result")
	m.seconds = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "sema_redis_command_duration_seconds",
		Help: "Time to run a Redis command.", Buckets: prometheus.ExponentialBuckets(0.00025, 2, 17)})
	m.all = append(m.all, m.seconds)
	add := func(name string) {
		label := cmp.Or(name, "unsupported")
		m.commands[name] = commandMetrics{total.WithLabelValues(label, "ok"), total.WithLabelValues(label, "error")}
	}
	add("")
	for name := range commands {
		add(name)
	}

	m.failures = counter("sema_redis_failures_total", "Redis commands that the cluster rejected or did not confirm.", "reason")
	for _, reason := range []string{"outcome_unknown", "unavailable", "denied", "limit", "contended", "other"} {
		m.failures.WithLabelValues(reason)
	}
	m.limits = counter("sema_redis_limited_total", "Connections and commands that exceeded a limit of the gateway.", "limit")
	for _, limit := range []string{"connections", "request", "pipeline", "unread_replies", "script", "concurrent_scripts"} {
		m.limits.WithLabelValues(limit)
	}
	m.authFailures = counter("sema_redis_auth_failures_total", "Attempts to authenticate with a wrong password.").WithLabelValues()
	swaps := counter("sema_redis_swaps_total", "Conditional commands that the gateway sent to the cluster.", "result")
	m.applied = swaps.WithLabelValues("applied")
	m.conflicts = swaps.WithLabelValues("conflict")
	m.failedSwaps = swaps.WithLabelValues("error")

	gauge("sema_redis_connections", "Open Redis connections.", func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.conns)
	})
	gauge("sema_redis_script_cache_bytes", "Estimated memory of the cached scripts.", func() int {
		_, bytes := s.scripts.Size()
		return bytes
	})

	// A second call could unregister the metrics of a later Server.
	m.unregister = sync.OnceFunc(func() {
		if s.config.Metrics != nil {
			s.config.Metrics.Unregister(m)
		}
	})
	return m
}

// Describe implements [prometheus.Collector].
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	for _, collector := range m.all {
		collector.Describe(out)
	}
}

// Collect implements [prometheus.Collector].
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	for _, collector := range m.all {
		collector.Collect(out)
	}
}

func (m *metrics) executed(name string, failed bool, elapsed time.Duration) {
	command := m.commands[name]
	if failed {
		command.failed.Inc()
	} else {
		command.ok.Inc()
	}
	m.seconds.Observe(elapsed.Seconds())
}

func (m *metrics) limited(limit string) { m.limits.WithLabelValues(limit).Inc() }

// measuredSwapper counts swaps by their result.
type measuredSwapper struct {
	swapper keyspace.Swapper
	metrics *metrics
}

func (s measuredSwapper) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	result, err := s.swapper.Swap(ctx, req)
	switch {
	case err != nil:
		s.metrics.failedSwaps.Inc()
	case result.Applied:
		s.metrics.applied.Inc()
	default:
		s.metrics.conflicts.Inc()
	}
	return result, err
}
