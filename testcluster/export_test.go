package testcluster

import (
	"github.com/semanode/sema/testcluster/internal/feature"
	"github.com/semanode/sema/testcluster/internal/lockhistory"
)

// LockHistory returns how the locks of the run were found in the histories of the nodes.
func (r ChaosReport) LockHistory() lockhistory.Counts { return r.lockHistory }

// Mixed returns opts for a run that combines random features, including the required ones.
func Mixed(opts ChaosOptions, required feature.Set) ChaosOptions {
	opts.mix = &mix{required: required, startGateway: func(c *Cluster, cl *Client) (string, func(), error) {
		g := &gateway{c: c, machine: cl}
		return g.addr(), func() { _ = g.stop() }, g.start() // a fault may have reset its connections
	}}
	return opts
}

// IsMixed reports whether o is a result of [Mixed].
func (o ChaosOptions) IsMixed() bool { return o.mix != nil }

// WithBriefHolders returns opts for a run in which the clients also contend for a lock that they hold for milliseconds.
func WithBriefHolders(opts ChaosOptions) ChaosOptions {
	opts.briefHolders = 2
	return opts
}

// HasBriefHolders reports whether o is a result of [WithBriefHolders].
func (o ChaosOptions) HasBriefHolders() bool { return o.briefHolders > 0 }

// Features returns what took effect in the run.
func (r ChaosReport) Features() feature.Coverage { return r.features }

// Pairs describes the features of a mixed run, and the pairs that it did not cover.
func (r ChaosReport) Pairs() string { return r.pairs() }
