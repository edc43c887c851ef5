//go:build unix

package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/semanode/sema/bench/internal/page"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/internal/host/tuning"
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
	pg := report.Page{}
	if o.out != "" {
		if pg, err = read(o.out); errors.Is(err, fs.ErrNotExist) && !o.render {
			pg = report.Page{}
		} else if err != nil {
			return err
		}
	}
	if o.render {
		return write(pg, o.out, stdout)
	}
	data, err := measure(ctx, o, stderr)
	if err != nil {
		return err
	}
	if len(data.Runs) > 0 {
		fmt.Fprintln(stdout, data.Details())
	}
	if slices.Contains(o.sections, report.Headline) {
		fmt.Fprintf(stdout, "%s\n%s\n", data.Headline(), data.HeadlineRatios())
	}
	if len(data.Idle) > 0 {
		fmt.Fprintln(stdout, data.IdleClients())
	}
	if len(o.cases) > 0 {
		fmt.Fprint(stdout, data.Warnings())
	} else {
		pg.Update(data, o.sections)
		if err := write(pg, o.out, stdout); err != nil {
			return err
		}
	}
	if n := len(data.Failures); n > 0 {
		return fmt.Errorf("%d measurements failed:\n%s", n, strings.Join(data.Failures, "\n"))
	}
	return nil
}

// withSuffix returns the document's path with its extension replaced by suffix.
func withSuffix(out, suffix string) string {
	return strings.TrimSuffix(out, filepath.Ext(out)) + suffix
}

func read(out string) (report.Page, error) {
	text, err := os.ReadFile(withSuffix(out, ".json"))
	if err != nil {
		return nil, err
	}
	return report.Decode(text)
}

// write writes the document, its JSON and its charts. If out is empty, it prints the document instead.
func write(pg report.Page, out string, stdout io.Writer) error {
	base := "benchmarks"
	if out != "" {
		base = withSuffix(filepath.Base(out), "")
	}
	text, err := pg.Document(document, base)
	if err != nil {
		return err
	}
	if out == "" {
		_, err := stdout.Write(text)
		return err
	}
	json, err := pg.JSON()
	if err != nil {
		return err
	}
	if err := page.Write(out, text); err != nil {
		return err
	}
	files := map[string][]byte{withSuffix(out, ".json"): json}
	for name, chart := range pg[report.Cycle].Charts() {
		files[withSuffix(out, "-"+name+".svg")] = chart.SVG()
	}
	for path, content := range files {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	fmt.Fprintln(stdout, "written to", out)
	return nil
}
