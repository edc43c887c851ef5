//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/stat"
)

// bench is one run of the program, with all requested measurements.
type bench struct {
	options
	dir  string // temporary; removed at the end
	log  io.Writer
	sema peer.Peer
	document
}

// measure takes all measurements. It records a failed measurement in the document and continues with
// the others. It returns an error if the setup fails or ctx ends.
func measure(ctx context.Context, o options, log io.Writer) (_ document, err error) {
	dir, err := os.MkdirTemp(o.dir, "sema-size")
	if err != nil {
		return document{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &bench{options: o, dir: dir, log: log}
	b.sema = peer.All(peer.Config{Scratch: dir, Semanode: o.semanode})[0]
	about, err := b.sema.Find(ctx)
	if err != nil {
		return document{}, err
	}
	before, err := host.MeasureSync(dir)
	if err != nil {
		return document{}, err
	}
	b.document = document{Day: time.Now().UTC().Format(time.DateOnly), Version: about.Version, Machine: host.Describe(dir),
		Before: before, Holds: o.holds}
	b.logf("Sema %s", about.Version)
	for _, step := range []struct {
		parts []string // measured by this step
		take  func(context.Context) error
	}{
		{[]string{"state"}, b.state},
		{[]string{"latency", "snapshot", "away", "failover"}, b.idleLocks},
		{[]string{"handles"}, b.renewFromOneClient},
		{[]string{"touch"}, b.renewAll},
	} {
		wanted := false
		for _, part := range step.parts {
			wanted = wanted || o.wants(part)
		}
		if !wanted {
			continue
		}
		err := step.take(ctx)
		if ctx.Err() != nil {
			return document{}, errors.New("interrupted")
		}
		if err != nil {
			b.fail(fmt.Errorf("%v: %w", step.parts, err))
		}
	}
	b.After, err = host.MeasureSync(dir)
	return b.document, err
}

// idleLocks measures the cost of locks that are never renewed. It runs three clusters, with 1, 1,000
// and b.holds locks, at the same time, so that background load affects them equally.
func (b *bench) idleLocks(ctx context.Context) (err error) {
	var fleets []*fleet
	defer func() {
		for _, f := range fleets {
			err = errors.Join(err, f.stop())
		}
	}()
	for _, holds := range []int{1, 1000, b.holds} {
		f, err := b.start(ctx, holds)
		if err != nil {
			return err
		}
		fleets = append(fleets, f)
		if err := b.fill(ctx, f); err != nil {
			return err
		}
	}
	few := fleets[0]
	many := fleets[2]
	host.Settle()
	for _, part := range []struct {
		name string
		take func() error
	}{
		{"latency", func() error { return b.latency(ctx, fleets) }},
		{"snapshot", func() error { return b.snapshot(ctx, many) }},
		{"away", func() error { return b.catchUp(ctx, many) }},
		{"failover", func() error { return b.measureFailover(ctx, few, many) }},
	} {
		if !b.wants(part.name) {
			continue
		}
		if err := part.take(); err != nil {
			if ctx.Err() != nil {
				return err
			}
			b.fail(fmt.Errorf("%s: %w", part.name, err))
		}
	}
	return nil
}

func (b *bench) logf(format string, args ...any) {
	fmt.Fprintf(b.log, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}

// fail records a failed measurement. The others continue.
func (b *bench) fail(err error) {
	b.logf("failed: %v", err)
	b.Failures = append(b.Failures, err.Error())
}

func count(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return stat.Figure(float64(n))
}

func ms(d time.Duration) string { return stat.Figure(d.Seconds()*1000) + " ms" }

func seconds(d time.Duration) string { return stat.Figure(d.Seconds()) + " s" }

func megabytes(n int64) string { return stat.Figure(float64(n)/1e6) + " MB" }
