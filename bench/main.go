//go:build unix

package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/internal/lib/system/tuning"
)

//go:embed benchmarks.md.tmpl
var document string

func main() {
	if len(os.Args) < 2 || os.Args[1] != "peer" { // child processes keep the default timer slack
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

// run runs the command, or one of its child processes if the first argument is "peer".
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) > 0 && args[0] == "peer" {
		return peer.Serve(ctx, args[1:], stdout)
	}
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	if o.render {
		data, err := read(o.out)
		if err != nil {
			return err
		}
		return write(data, o.out, stdout)
	}
	data, err := measure(ctx, o, stderr)
	if err != nil {
		return err
	}
	fmt.Fprint(stdout, data.Summary())
	if o.latencyOnly && o.out != "" {
		if data, err = replaceLatency(o.out, data); err != nil {
			return err
		}
		return write(data, o.out, stdout)
	}
	if o.out != "" {
		if err := write(data, o.out, stdout); err != nil {
			return err
		}
	}
	if n := len(data.Failures); n > 0 {
		return fmt.Errorf("%d measurements failed:\n%s", n, strings.Join(data.Failures, "\n"))
	}
	return nil
}

func read(out string) (data report.Data, err error) {
	text, err := os.ReadFile(report.AssetPath(out, ".json"))
	if err == nil {
		err = json.Unmarshal(text, &data)
	}
	return data, err
}

// write replaces the document, its JSON and its charts.
func write(data report.Data, out string, stdout io.Writer) error {
	text, err := data.Document(document, report.AssetBase(out))
	if err != nil {
		return err
	}
	raw, err := json.MarshalIndent(data, "", "\t")
	if err != nil {
		return err
	}
	files := map[string][]byte{out: text, report.AssetPath(out, ".json"): append(raw, '\n')}
	for name, chart := range data.Charts() {
		files[report.AssetPath(out, "-"+name+".svg")] = chart.SVG()
	}
	for path, content := range files {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	fmt.Fprintln(stdout, "written to", out)
	return nil
}
