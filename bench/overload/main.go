//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	fmt.Fprintln(os.Stderr, "overload:", err)
	os.Exit(1)
}

// run runs the command or one of its child processes.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	switch {
	case len(args) > 0 && args[0] == "peer":
		return peer.Serve(ctx, args[1:], stdout)
	case len(args) == 2 && args[0] == busy.Command:
		return busy.Serve(ctx, args[1], stdout)
	}
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	var r results
	if o.render {
		r, err = readResults(o.out)
	} else {
		r, err = measure(ctx, o, stderr)
	}
	fmt.Fprint(stdout, r.summary())
	if err != nil {
		return err
	}
	if o.out != "" {
		if err := r.write(o.out); err != nil {
			return err
		}
		fmt.Fprintln(stdout, "\nwritten to", o.out)
	}
	if n := len(r.Failures); n > 0 {
		return fmt.Errorf("%d measurements failed:\n%s", n, strings.Join(r.Failures, "\n"))
	}
	return nil
}
