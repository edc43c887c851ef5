//go:build unix

package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/semanode/sema/bench/internal/page"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/internal/tuning"
)

//go:embed benchmarks.md.tmpl
var document string

func main() {
	if len(os.Args) < 2 || os.Args[1] != "peer" { // etcd runs with its default timer slack
		tuning.TimerSlack() // semanode bench does the same
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		err = errors.New("interrupted")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run runs the command. The program starts itself with the arguments "peer etcd" to get an etcd
// server.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) >= 2 && args[0] == "peer" && args[1] == "etcd" {
		return peer.ServeEtcd(ctx, args[2:], stdout)
	}
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	var data report.Data
	switch {
	case o.render:
		data, err = read(o.out)
	case o.rollingOnly:
		return updateRolling(ctx, o, stdout, stderr)
	default:
		data, err = measure(ctx, o, stderr)
	}
	if err != nil {
		return err
	}
	if err := write(data, o.out, stdout); err != nil {
		return err
	}
	if n := len(data.Failures); n > 0 {
		return fmt.Errorf("%d measurements failed:\n%s", n, strings.Join(data.Failures, "\n"))
	}
	return nil
}

// updateRolling measures the rolling kills and prints the result. Unless o.out is empty, it also
// replaces that result in the existing document.
func updateRolling(ctx context.Context, o options, stdout, stderr io.Writer) (err error) {
	var data report.Data
	if o.out != "" {
		if data, err = read(o.out); err != nil {
			return err
		}
	}
	o.only, o.workloads, o.failover = []string{"sema"}, nil, 0
	measured, err := measure(ctx, o, stderr)
	if err != nil {
		return err
	}
	if len(measured.Failures) > 0 {
		return errors.New(strings.Join(measured.Failures, "\n"))
	}
	data.Rolling = measured.Rolling
	fmt.Fprint(stdout, data.RollingFailover())
	if o.out == "" {
		return nil
	}
	return write(data, o.out, io.Discard)
}

// withSuffix returns the path of a file that belongs to the document: out with another ending.
func withSuffix(out, suffix string) string {
	return strings.TrimSuffix(out, filepath.Ext(out)) + suffix
}

func read(out string) (report.Data, error) {
	text, err := os.ReadFile(withSuffix(out, ".json"))
	if err != nil {
		return report.Data{}, err
	}
	return report.Decode(text)
}

// write writes the document and what goes with it, or prints it.
func write(data report.Data, out string, stdout io.Writer) error {
	base := "benchmarks"
	if out != "" {
		base = withSuffix(filepath.Base(out), "")
	}
	text, err := data.Document(document, base)
	if err != nil {
		return err
	}
	if out == "" {
		_, err := stdout.Write(text)
		return err
	}
	json, err := data.JSON()
	if err != nil {
		return err
	}
	if err := page.Write(out, text); err != nil {
		return err
	}
	files := map[string][]byte{withSuffix(out, ".json"): json}
	for name, chart := range data.Charts() {
		files[withSuffix(out, "-"+name+".svg")] = chart.SVG()
	}
	for path, content := range files {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	fmt.Fprintf(stdout, "%s\n%s\n%s\nwritten to %s\n", data.Setups(), data.CycleRatios(), data.OtherRatios(), out)
	return nil
}
