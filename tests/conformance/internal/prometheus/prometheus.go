//go:build linux

// Package prometheus runs a Prometheus server that scrapes nodes and evaluates alerting rules.
package prometheus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

// The timeout of a scrape cannot exceed its interval, so a shorter interval fails on a busy machine.
const configFormat = `
global: {scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 500ms}
rule_files: [%q]
scrape_configs: [{job_name: sema, static_configs: [{targets: [%s]}]}]
`

// Server is a running Prometheus.
type Server struct {
	addr      string
	targets   int
	process   *proc.Process
	transport http.Transport
}

// Series is one result of a query.
type Series struct {
	Labels map[string]string `json:"metric"`
	Sample [2]any            `json:"value"` // the time and the value
}

func (s Series) String() string { return fmt.Sprint(s.Labels, " ", s.Sample[1]) }

// Start starts the Prometheus in $PATH with a rule file, and keeps its data and log in dir. The caller must call Close,
// unless there is an error.
func Start(dir, rules string, targets []string) (*Server, error) {
	rules, err := filepath.Abs(rules)
	if err != nil {
		return nil, err
	}
	base := filepath.Join(dir, "prometheus")
	config := fmt.Appendf(nil, configFormat, rules, strings.Join(targets, ", "))
	if err := os.WriteFile(base+".yaml", config, 0o600); err != nil {
		return nil, err
	}
	addr := loopback.FreeAddr()
	cmd := proc.Command("prometheus", "--config.file="+base+".yaml", "--storage.tsdb.path="+base,
		"--web.listen-address="+addr, "--log.level=warn")
	process, err := proc.Start(cmd, base+".log")
	if err != nil {
		return nil, err
	}
	return &Server{addr: addr, targets: len(targets), process: process}, nil
}

// Close kills the server.
func (s *Server) Close() {
	s.process.Kill()
	s.transport.CloseIdleConnections()
}

// Sync waits until a new scrape has found every node ready, and all rules have then been evaluated without an error.
func (s *Server) Sync(ctx context.Context) error {
	began := time.Now()
	if err := poll.Until(ctx, func(ctx context.Context) error { return s.checkScraped(ctx, began) }); err != nil {
		return err
	}
	scraped := time.Now()
	return poll.Until(ctx, func(ctx context.Context) error { return s.checkEvaluated(ctx, scraped) })
}

func (s *Server) checkScraped(ctx context.Context, since time.Time) error {
	ready, err := s.Query(ctx, fmt.Sprintf("sema_ready == 1 and timestamp(sema_ready) * 1000 > %d", since.UnixMilli()))
	if err != nil {
		return err
	}
	if len(ready) != s.targets {
		return fmt.Errorf("%d of %d nodes were scraped and ready", len(ready), s.targets)
	}
	return nil
}

func (s *Server) checkEvaluated(ctx context.Context, since time.Time) error {
	var data struct {
		Groups []struct {
			Rules []struct {
				Name, LastError string
				LastEvaluation  time.Time
			}
		}
	}
	if err := s.get(ctx, "rules", &data); err != nil {
		return err
	}
	if len(data.Groups) == 0 {
		return errors.New("no rules are loaded")
	}
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			if rule.LastError != "" {
				return fmt.Errorf("rule %s: %s", rule.Name, rule.LastError)
			}
			if rule.LastEvaluation.Before(since) {
				return fmt.Errorf("rule %s has not been evaluated", rule.Name)
			}
		}
	}
	return nil
}

// Alerts returns the alerts that have been pending or firing since the given time, even if they no longer are.
func (s *Server) Alerts(ctx context.Context, since time.Time) ([]Series, error) {
	return s.Query(ctx, fmt.Sprintf("count_over_time(ALERTS[%dms])", time.Since(since).Milliseconds()))
}

// Query evaluates an expression at the current time.
func (s *Server) Query(ctx context.Context, expr string) ([]Series, error) {
	var data struct{ Result []Series }
	err := s.get(ctx, "query?query="+url.QueryEscape(expr), &data)
	return data.Result, err
}

func (s *Server) get(ctx context.Context, path string, data any) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("prometheus: %w", err)
	}
	defer resp.Body.Close()
	body := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		return fmt.Errorf("prometheus: %s: %w", resp.Status, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("prometheus: %s: %s", resp.Status, body.Error)
	}
	return nil
}
