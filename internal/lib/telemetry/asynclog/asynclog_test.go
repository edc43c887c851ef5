package asynclog_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
	"github.com/semanode/sema/internal/testutil"
)

// reader records lines. While it is stopped, its Write blocks.
type reader struct {
	mu   sync.Mutex
	text bytes.Buffer
	stop chan struct{} // nil while it is not stopped
}

func (r *reader) Write(p []byte) (int, error) {
	r.mu.Lock()
	stop := r.stop
	r.mu.Unlock()
	if stop != nil {
		<-stop
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *reader) lines() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Split(strings.TrimSuffix(r.text.String(), "\n"), "\n")
}

// newStoppedReader returns a reader that blocks until read is called.
func newStoppedReader() (r *reader, read func()) {
	r = &reader{stop: make(chan struct{})}
	return r, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.stop)
		r.stop = nil
	}
}

func options(to io.Writer) hclog.LoggerOptions {
	return hclog.LoggerOptions{Name: "node", Output: to, Level: hclog.Info}
}

// loggers are the two kinds of loggers that do not block.
func loggers(to io.Writer) map[string]func() (log hclog.Logger, flush func()) {
	return map[string]func() (hclog.Logger, func()){
		"an output that may block": func() (hclog.Logger, func()) {
			w := asynclog.NewWriter(to)
			return asynclog.New(options(w)), func() { w.Flush(time.Hour) }
		},
		"a logger that may block": func() (hclog.Logger, func()) {
			o := options(to)
			log := asynclog.Wrap(hclog.New(&o))
			return log, func() { asynclog.Flush(time.Hour, log) }
		},
	}
}

func TestLinesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	for name := range loggers(nil) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := new(reader)
			log, flush := loggers(r)[name]()
			for i := range 3000 {
				log.Named("part").Info("line", "n", i)
			}
			flush()
			lines := r.lines()
			if len(lines) != 3000 || asynclog.Lost(log) != 0 {
				t.Fatalf("got %d lines, and %d were dropped", len(lines), asynclog.Lost(log))
			}
			for i, line := range lines {
				if !strings.HasSuffix(line, fmt.Sprintf("node.part: line: n=%d", i)) {
					t.Fatalf("line %d is %q", i, line)
				}
			}
		})
	}
}

// Logging does not block if the output does. A later line reports how many lines were dropped.
func TestBlockedOutputDropsLines(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name := range loggers(nil) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r, read := newStoppedReader()
				log, flush := loggers(r)[name]()
				const all = 100
				for i := range all {
					log.Info(strings.Repeat("x", 64<<10), "n", i) // more than the buffer holds
				}
				time.Sleep(time.Minute) // virtual
				lost := asynclog.Lost(log)
				if lost == 0 || lost >= all {
					t.Fatalf("%d of %d lines were lost", lost, all)
				}
				read()
				flush()
				log.Info("the next")
				flush()
				lines := r.lines()
				if len(lines) != all-int(lost)+2 {
					t.Fatalf("got %d of %d lines, and %d were dropped", len(lines), all, lost)
				}
				if notice := lines[len(lines)-2]; !strings.Contains(notice, fmt.Sprintf("[ERROR] node: dropped log lines: the log output was too slow or blocked: lines=%d", lost)) {
					t.Errorf("got %q, want a report of the dropped lines", notice)
				}
				if last := lines[len(lines)-1]; !strings.HasSuffix(last, "node: the next") {
					t.Errorf("the last line is %q", last)
				}
			})
		})
	}
}

// Arguments are formatted when the line is logged, not when it is written.
func TestArgumentsAreFormattedWhenLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name := range loggers(nil) {
			r, read := newStoppedReader()
			log, flush := loggers(r)[name]()
			made := time.Now()
			members := []string{"n1"}
			err := error(errors.New("refused"))
			log.Info("first", "members", members, "error", err, "by", hclog.Fmt("%s", members), "nothing", nil)
			members[0] = "n2"
			time.Sleep(time.Hour)
			read()
			flush()
			line := r.lines()[0]
			for _, want := range []string{made.Format("2006-01-02T15"), "members=[n1]", "error=refused", "by=[n1]"} {
				if !strings.Contains(strings.ReplaceAll(line, `"`, ""), want) {
					t.Errorf("%s: want %s in %q", name, want, line)
				}
			}
		}
	})
}

func TestFlushTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, read := newStoppedReader()
		w := asynclog.NewWriter(r)
		log := asynclog.New(options(w))
		log.Info("a line")
		began := time.Now()
		w.Flush(time.Second)
		if took := time.Since(began); took != time.Second {
			t.Errorf("Flush waited %v, want 1s", took)
		}
		if asynclog.Flush(time.Second, log); time.Since(began) != time.Second {
			t.Error("Flush waited for a logger whose output is a Writer")
		}
		read()
		w.Flush(time.Second)
	})
}

// Several outputs share a queue. Each keeps the order of its lines, and a broken one does not block
// the others.
func TestOutputsShareAQueue(t *testing.T) {
	t.Parallel()
	r := new(reader)
	errs := asynclog.NewWriter(r)
	out := errs.WithOutput(r)
	broken := errs.WithOutput(failing{})
	for _, w := range []io.Writer{errs, out, broken, errs} {
		if _, err := fmt.Fprintf(w, "a line\n"); err != nil {
			t.Error(err)
		}
	}
	errs.Flush(time.Minute)
	if lines := r.lines(); len(lines) != 3 {
		t.Errorf("got %d lines, want 3", len(lines))
	}
}

type failing struct{}

func (failing) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// Loggers of the standard library do not block either.
func TestStandardLogger(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name := range loggers(nil) {
			r, read := newStoppedReader()
			log, flush := loggers(r)[name]()
			log.With("k", "v").ResetNamed("std").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}).Print("a line")
			read()
			flush()
			if line := r.lines()[0]; !strings.Contains(line, "[WARN]  std: a line: k=v") {
				t.Errorf("%s: %q", name, line)
			}
		}
	})
}

// Programs that embed a node log through this package, too, so it has to hide secrets.
func TestSecretsAreNotLogged(t *testing.T) {
	out := new(reader)
	log := asynclog.Wrap(hclog.New(&hclog.LoggerOptions{Output: out}))
	const url = "https://bob:hunter2@proxy.example.com:3128"
	log.Warn("no answer from "+url, "text", url, "error", errors.New("dial "+url))
	asynclog.Flush(time.Minute, log)
	if line := strings.Join(out.lines(), "\n"); strings.Contains(line, "hunter2") || strings.Count(line, "(not shown)@proxy") != 3 {
		t.Error(line)
	}
}
