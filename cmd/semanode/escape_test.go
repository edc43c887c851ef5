//go:build unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/accessmode"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// hidden has a bidirectional override, a zero-width space, a filler that %q does not escape, and a tag character
// from outside the Basic Multilingual Plane.
const hidden = "\u202e\u200b\u3164\U000e0041"

// wantEscaped checks that a command printed the hidden characters only as escape sequences. JSON output
// must decode to the original text.
func wantEscaped(t testing.TB, what string, r result) {
	t.Helper()
	out := r.stdout + r.stderr
	if strings.ContainsAny(out, hidden) || !strings.Contains(out, `\u202e\u200b\u3164`) {
		t.Errorf("%+q printed %+q", what, out)
	}
	if !strings.HasPrefix(r.stdout, "{") {
		return
	}
	var decoded any
	line, _, _ := strings.Cut(r.stdout, "\n")
	if err := json.Unmarshal([]byte(line), &decoded); err != nil || !strings.Contains(fmt.Sprint(decoded), hidden) {
		t.Errorf("%+q printed %+q, which does not decode to the original text: %v", what, line, err)
	}
}

func TestOutputEscapesInvisibleCharacters(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	dir := t.TempDir()
	name := "job" + hidden
	pool := "pool" + hidden
	free := "free" + hidden
	owner := "eve" + hidden
	check := func(run func(...string) result, args ...string) {
		t.Helper()
		wantEscaped(t, strings.Join(args, " "), run(args...))
	}
	checkBoth := func(run func(...string) result, args ...string) {
		t.Helper()
		check(run, args...)
		check(run, append(slices.Clone(args), "-o", "json")...)
	}
	offline := func(args ...string) result { return semanode(t, args...) }

	check(sh.run, "acquire", name, "--owner", owner, "--ttl", "1h")
	checkBoth(sh.run, "acquire", pool, "--owner", owner, "--ttl", "1h", "--permits", "2")
	token := fmt.Sprint(l.get(name).Token)
	waiter := l.lock(name, []string{"--owner", owner}, "true")
	waiter.waitForStderr("position 1")

	backup := filepath.Join(dir, "backup"+hidden)
	check(sh.run, "snapshot", "save", backup)
	checkBoth(offline, "snapshot", "inspect", backup, "--holds")
	for _, args := range [][]string{
		{"acquire", name},
		{"get", name}, {"get", pool}, {"get", free},
		{"list"},
		{"touch", name, "--token", token}, {"touch", name, "--token", "999"},
		{"release", name, "--token", "999"}, {"release", free, "--token", "999"},
		{"release", pool, "--force"}, // lists the holders to choose from
		{"release", "--prefix", pool, "--dry-run"}, {"release", "--prefix", pool, "--force"},
		{"watch", name, "--until-free", "--wait", "0"}, {"watch", free, "--until-free"},
	} {
		checkBoth(sh.run, args...)
	}
	acquire := func(format string) *process {
		return start(t, "acquire", name, "--wait", responseTime.String(), "-o", format, "--endpoints", l.endpoints)
	}
	for _, p := range []*process{acquire("text"), acquire("json")} {
		wantEscaped(t, p.args, p.result())
	}
	check(sh.run, "remove", "n"+hidden)
	check(offline, "lock", name, "--endpoints", l.endpoints, "--wait", "0", "--", "true")
	check(offline, "lock", free, "--", "program"+hidden)
	check(offline, "command"+hidden)
	for _, format := range []string{"text", "json"} {
		watch := start(t, "watch", "--endpoints", l.endpoints, "-o", format)
		watch.waitForStdout("pool")
		watch.end()
		wantEscaped(t, "watch -o "+format, watch.result())
	}
	check(sh.run, "release", name, "--force")
	wantEscaped(t, "lock", waiter.result())

	offline("cert", "ca", "--name", "ca"+hidden, "--dir", dir).mustSucceed(t)
	checkBoth(offline, "cert", "show", filepath.Join(dir, "ca.pem"))
}

// hiddenStatus is a node whose status has hidden characters in every string.
type hiddenStatus struct{ fakenode.Node }

func (*hiddenStatus) Status(context.Context, wire.StatusRequest) (sema.ClusterStatus, error) {
	return sema.ClusterStatus{ClusterID: "c" + hidden, Nodes: []sema.NodeStatus{
		{ID: "n1" + hidden, RaftAddr: "r" + hidden, GRPCAddr: "g" + hidden, Leader: true, State: "leader" + hidden,
			Access: "a" + hidden, Room: sema.Room{Least: 1, LeastOf: "n1" + hidden}},
		{ID: "n2" + hidden, State: "follower", Access: accessmode.Open}, // causes a warning that names both nodes
		{ID: "n3", State: "unreachable", Err: "dial: no route" + hidden},
	}}, nil
}

func TestStatusEscapesInvisibleCharacters(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	endpoint, _ := serveBackend(t, "127.0.0.1:0", new(hiddenStatus))
	for _, format := range []string{"text", "json"} {
		r := semanode(t, "status", "--endpoints", endpoint, "-o", format)
		wantEscaped(t, "status -o "+format, r)
		if out := r.stdout + r.stderr; r.code != 0 || !strings.Contains(out, "access control can be bypassed") {
			t.Errorf("status -o %s exited with %d and printed %+q, want 0 and a warning", format, r.code, out)
		}
	}
}
