package fsm_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

var update = flag.Bool("update", false, "update the expected output in testdata")

// TestScripts runs the scripts testdata/*.txt. A script is a series of steps, separated by empty lines:
//
//	# A comment.
//	batch term=1 clock=5s
//	acquire a owner=x timeout=10s as=c1/1
//	touch a token=1
//	----
//	acquire a: ACQUIRED 1 ...
//	touch a: ...
//
// The input is above the dashes and the expected output is below them. "go test -update" rewrites the
// output. The steps are:
//
//   - batch [term=N] [entry=N] [clock=D] [wall=T]: apply an entry with the commands on the following
//     lines. term and clock default to those of the previous batch. entry is the term in which Raft
//     appended the entry, by default the stamp's term. wall is the wall-clock time, by default 12:00:00
//     plus clock.
//   - restore: continue with a new machine that is restored from a snapshot.
//   - state: print the clock, the last token, the holds, the queues and the clients.
//
// A command consists of a kind, a name and key=value arguments: owner, timeout, token, deadline, and
// as=client/seq or as=client/seq/lowest-open. The word wait marks an acquire that joins the queue. A
// grant to the first waiter follows the command's own result in brackets.
//
// Each script runs twice. The second run restores the machine before every step, which must not change
// the output.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts found: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := runScript(t, string(script), false)
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else {
				wantLines(t, file, string(script), got)
			}
			wantLines(t, file+", restored before every step", got, runScript(t, string(script), true))
		})
	}
}

// wantLines reports the first line that differs.
func wantLines(t *testing.T, what, want, got string) {
	t.Helper()
	w := strings.Split(want, "\n")
	g := strings.Split(got, "\n")
	for i := range min(len(w), len(g)) {
		if w[i] != g[i] {
			t.Fatalf("%s:%d\nwant %s\ngot  %s", what, i+1, w[i], g[i])
		}
	}
	if len(w) != len(g) {
		t.Fatalf("%s: want %d lines, got %d", what, len(w), len(g))
	}
}

// runScript runs a script and returns it with the actual output.
func runScript(t *testing.T, script string, restoring bool) string {
	s := &scriptRun{t: t, machine: fsm.New(), term: 1}
	var steps []string
	for step := range strings.SplitSeq(strings.TrimSpace(script), "\n\n") {
		if restoring {
			s.machine = restore(t, snapshotOf(t, s.machine))
		}
		done, _, _ := strings.Cut(step, "\n----")
		var lines []string
		for line := range strings.Lines(done) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				lines = append(lines, line)
			}
		}
		if len(lines) > 0 {
			done += strings.TrimRight("\n----\n"+s.step(lines[0], lines[1:]), "\n")
		}
		steps = append(steps, done)
	}
	return strings.Join(steps, "\n\n") + "\n"
}

// scriptRun is the state of a running script.
type scriptRun struct {
	t       *testing.T
	machine *fsm.Machine
	term    uint64
	clock   time.Duration
}

func (s *scriptRun) step(line string, commands []string) string {
	verb, rest, _ := strings.Cut(line, " ")
	switch verb {
	case "batch":
		return s.batch(s.arguments(rest), commands)
	case "restore":
		s.machine = restore(s.t, snapshotOf(s.t, s.machine))
		return ""
	case "state":
		return s.state()
	}
	s.t.Fatalf("unknown step %q", line)
	return ""
}

func (s *scriptRun) batch(args map[string]string, lines []string) string {
	s.term = parse(s, args, "term", s.term, parseUint)
	s.clock = parse(s, args, "clock", s.clock, time.ParseDuration)
	wall := parse(s, args, "wall", startTime.Add(s.clock), func(text string) (time.Time, error) {
		clock, err := time.Parse(time.TimeOnly, text)
		return startTime.Truncate(24 * time.Hour).Add(clock.Sub(clock.Truncate(24 * time.Hour))), err
	})
	batch := fsm.Batch{Stamp: fsm.Stamp{Term: s.term, Clock: fsm.Time(s.clock), Wall: wall.UnixNano()}}
	for _, line := range lines {
		batch.Commands = append(batch.Commands, s.command(line))
	}
	data, err := fsm.AppendBatch(nil, batch)
	if err != nil {
		s.t.Fatal(err)
	}
	results := apply(s.t, s.machine, &raft.Log{Term: parse(s, args, "entry", s.term, parseUint), Data: data})
	var out strings.Builder
	for i, r := range results {
		words := strings.Fields(lines[i])
		fmt.Fprintf(&out, "%s %s: %s\n", words[0], words[1], resultText(r))
	}
	return out.String()
}

var kinds = map[string]fsm.Kind{"acquire": fsm.Acquire, "touch": fsm.Touch, "release": fsm.Release,
	"expire": fsm.Expire, "force-release": fsm.ForceRelease, "query": fsm.Query, "cancel": fsm.Cancel}

func (s *scriptRun) command(line string) fsm.Command {
	words := strings.SplitN(line, " ", 3)
	kind, known := kinds[words[0]]
	if !known || len(words) < 2 {
		s.t.Fatalf("unknown command %q", line)
	}
	args := s.arguments(strings.Join(words[2:], ""))
	c := fsm.Command{
		Kind:     kind,
		Name:     words[1],
		Owner:    args["owner"],
		Timeout:  parse(s, args, "timeout", 0, time.ParseDuration),
		Token:    parse(s, args, "token", 0, parseUint),
		Deadline: fsm.Time(parse(s, args, "deadline", 0, time.ParseDuration)),
		Wait:     parse(s, args, "wait", false, strconv.ParseBool),
	}
	if as := strings.Split(args["as"], "/"); len(as) > 1 {
		c.Attempt = s.attempt(as)
	}
	return c
}

// attempt parses client/seq or client/seq/lowest-open. lowest-open defaults to seq.
func (s *scriptRun) attempt(as []string) sema.Attempt {
	args := map[string]string{"seq": as[1], "lowest-open": as[len(as)-1], "client": strings.TrimPrefix(as[0], "c")}
	return sema.Attempt{
		Client:     clientID(byte(parse(s, args, "client", 0, parseUint))),
		Seq:        parse(s, args, "seq", 0, parseUint),
		LowestOpen: parse(s, args, "lowest-open", 0, parseUint),
	}
}

// arguments parses name=value pairs. The word wait means wait=true.
func (s *scriptRun) arguments(text string) map[string]string {
	args := map[string]string{}
	for _, word := range strings.Fields(text) {
		name, value, ok := strings.Cut(word, "=")
		if word == "wait" {
			value = "true"
			ok = true
		}
		if !ok {
			s.t.Fatalf("want name=value, got %q", word)
		}
		args[name] = value
	}
	return args
}

func parse[T any](s *scriptRun, args map[string]string, name string, otherwise T, parse func(string) (T, error)) T {
	text, given := args[name]
	if !given {
		return otherwise
	}
	value, err := parse(text)
	if err != nil {
		s.t.Fatalf("%s: %v", name, err)
	}
	return value
}

func parseUint(text string) (uint64, error) { return strconv.ParseUint(text, 10, 64) }

// resultText formats a result as one line.
func resultText(r fsm.Result) string {
	var out []string
	add := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	if r.Err != nil {
		add("%v", r.Err)
	}
	if r.Info.Status != 0 {
		add("%v", r.Info.Status)
	}
	if r.Info.Token != 0 {
		add("%s", holdText(r.Info))
	}
	if r.Info.Waiting != 0 {
		add("waiting=%d", r.Info.Waiting)
	}
	if r.Deadline != 0 {
		add("deadline=%v", time.Duration(r.Deadline))
	}
	if r.Ticket != 0 {
		add("ticket=%d", r.Ticket)
	}
	if r.Ended != 0 {
		add("ended=%d", r.Ended)
	}
	if g := r.Granted; g != nil {
		add("granted=[%s: %s]", attemptText(g.Attempt), resultText(fsm.Result{Info: g.Info, Deadline: g.Deadline}))
	}
	if len(out) == 0 {
		return "nothing to do"
	}
	return strings.Join(out, " ")
}

func holdText(i sema.Info) string {
	return fmt.Sprintf("token=%d owner=%s timeout=%v since=%s updated=%s expires=%s",
		i.Token, i.Owner, i.Timeout, shortTime(i.CreatedAt), shortTime(i.UpdatedAt), shortTime(i.ExpiresAt))
}

func attemptText(a sema.Attempt) string { return fmt.Sprintf("c%d/%d", a.Client[0], a.Seq) }

func shortTime(t time.Time) string { return t.Format("15:04:05.999") }

// state returns the content of a snapshot as text, decoded by the generated decoder.
func (s *scriptRun) state() string {
	snapshot := decodeSnapshot(s.t, snapshotOf(s.t, s.machine))
	var b strings.Builder
	fmt.Fprintf(&b, "clock %v, last token %d", time.Duration(snapshot.State.GetClock()), snapshot.State.GetLastToken())
	if last := snapshot.State.GetLastTicket(); last != 0 {
		fmt.Fprintf(&b, ", last ticket %d", last)
	}
	b.WriteString("\n")
	for _, held := range snapshot.Semaphores {
		for _, h := range held.Holders {
			fmt.Fprintf(&b, "hold %s token=%d owner=%s deadline=%v\n", held.Name, h.Token, h.Owner, time.Duration(h.Deadline))
		}
	}
	for _, t := range snapshot.Tickets {
		fmt.Fprintf(&b, "ticket %d %s owner=%s timeout=%v since=%s as=c%d/%d\n", t.Number, t.Name, t.Owner, time.Duration(t.Timeout),
			shortTime(time.Unix(0, t.Since).UTC()), t.Client[0], t.Seq)
	}
	for _, c := range snapshot.Clients {
		age := [...]string{"heard of", "silent"}[c.Generation]
		fmt.Fprintf(&b, "client c%d %s, lowest open %d", c.Id[0], age, c.LowestOpen)
		for _, o := range c.Outcomes {
			fmt.Fprintf(&b, ", %d %v", o.Seq, sema.Status(o.Status))
		}
		b.WriteString("\n")
	}
	return b.String()
}
