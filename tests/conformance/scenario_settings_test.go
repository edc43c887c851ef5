//go:build linux

package conformance

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// noResponse is part of every client's warning. The clients' own tests check that it takes at most 3 s.
const noResponse = "no response from any node"

// noListener: a client reports that its endpoint refuses connections.
func noListener(s *scene) {
	s.warnsAndKeepsTrying(loopback.FreeAddr(), "refused", func() {})
}

// missingTLSSettings: a client without TLS settings reports that its node may need them.
func missingTLSSettings(s *scene) {
	addr := loopback.FreeAddr()
	kill, err := nodes.StartTLS(s.ctx, s.semanode, s.dir, addr)
	s.must(err)
	defer kill()
	const cause = `tls[-_]ca`
	if s.config.StartsWithHTTP1 {
		s.warnsAndFails(addr, cause)
	} else {
		s.warnsAndKeepsTrying(addr, cause, kill)
	}
}

// warnsAndFails requires one warning that matches cause from a client whose only endpoint is addr. All acquires must fail.
func (s *scene) warnsAndFails(addr, cause string) {
	observed := s.startObservedDriver()
	s.open(observed, []string{addr}).acquire(job, options{}).awaitOutcome(protocol.Failed)
	s.open(s.driver, []string{addr}).acquire("try", options{tryOnce: true}).awaitOutcome(protocol.Failed)
	s.awaitOneWarning(observed, addr, cause)
}

// warnsAndKeepsTrying requires one warning that matches cause from a client whose only endpoint is addr. Acquires with a
// time limit must fail, and the others must succeed once the cluster serves addr. vacate makes addr available for that.
func (s *scene) warnsAndKeepsTrying(addr, cause string, vacate func()) {
	observed := s.startObservedDriver()
	endpoints := []string{addr}
	patient := []*acquisition{s.open(observed, endpoints).acquire(job, options{})}
	try := s.open(s.driver, endpoints).acquire("try", options{tryOnce: true})
	limited := s.open(s.driver, endpoints).acquire("limited", options{wait: time.Second})

	s.awaitOneWarning(observed, addr, cause)
	limited.awaitOutcome(protocol.Unavailable, protocol.Busy) // the CLI has one exit code for both
	if s.driver.Supports(protocol.FeaturePatientTry) {
		patient = append(patient, try)
	} else {
		try.awaitOutcome(protocol.Unavailable, protocol.Busy)
	}

	vacate()
	route, err := proxy.ListenAndRecord(addr, s.cluster.Endpoints()[0])
	s.must(err)
	s.onClose(route.Close)
	s.releaseAll(patient)
	s.awaitOneWarning(observed, addr, cause)
}

// startObservedDriver starts a driver process that logs the warnings of its clients.
func (s *scene) startObservedDriver() *driver.Driver {
	config := s.config
	config.Env = append(slices.Clone(config.Env), protocol.WarningsEnv+"=1")
	return s.startDriverWith(config)
}

// awaitOneWarning waits until the log of d has exactly one warning, with addr and a match of cause in any case.
func (s *scene) awaitOneWarning(d *driver.Driver, addr, cause string) {
	pattern := regexp.MustCompile("(?i)" + cause)
	s.eventually(func(context.Context) error {
		log, err := d.Log()
		if err != nil {
			return err
		}
		if strings.Count(log, noResponse) != 1 || !strings.Contains(log, addr) || !pattern.MatchString(log) {
			return fmt.Errorf("want one warning with %q, %s and a match of %q, but the driver logged %q", noResponse, addr, cause, log)
		}
		return nil
	})
}
