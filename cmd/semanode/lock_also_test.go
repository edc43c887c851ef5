//go:build unix

package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestMultiLockExportsEveryName(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	self := `S="` + os.Args[0] + `"; export ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	_, other := shell{t, l.endpoints}.json("acquire", "pool", "--permits", "8", "--ttl", "1h")
	flags := strings.Fields("--owner me --also pool --permits 8 --weight 2 --also doc --shared")
	show := `env | grep -E "^SEMA_(FENCE|SLOT|HOLDS)" | LC_ALL=C sort | sed -E "s,([=/])$SEMA_TOKEN([^0-9]|\$),\1T\2,g" | tr "\n" ";"`
	l.lock("a", flags, show).want(exitOK, "SEMA_FENCE=T;SEMA_FENCE_2=T,"+other["token"].(string)+
		";SEMA_FENCE_3=T;SEMA_HOLDS=a/T/me pool/T/me doc/T/me;SEMA_SLOT=0;SEMA_SLOTS=0;SEMA_SLOTS_2=1,2;SEMA_SLOT_2=1;")
	l.wantFree("a")
	l.wantFree("doc")

	// The inner lock has no slots for its second name, and no third name.
	show = "echo ${SEMA_SLOT_2-no} ${SEMA_SLOTS_2-no} ${SEMA_FENCE_3-no}"
	l.lock("a", flags, self+`"$S" lock b --also doc --shared -- sh -c '`+show+`' </dev/stdin`).want(exitOK, "no no no\n")
	for inner, name := range map[string]string{"lock doc true": "doc", "lock b --also a true": "a", "acquire b --also doc --wait 1h": "doc"} {
		l.lock("a", flags, self+`"$S" `+inner+` </dev/stdin`).want(exitSelfDeadlock, "", `"`+name+`" is held by me in an enclosing`)
	}

	// A mode flag after the first name belongs to it, even if --also came earlier.
	got := startEnv(t, []string{endpointsEnv + "=" + l.endpoints}, "lock", "--also", "b", "a", "--shared", "sh", "-c",
		"echo ${SEMA_SLOT-no} $SEMA_SLOT_2").result()
	if got.mustSucceed(t) != "no 0\n" {
		t.Errorf("got the slots %q, want none for a and 0 for b", got.stdout)
	}
}

func TestCommandsShowMultiLocksAndReservations(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	_, grant := sh.json("acquire", "b", "--also", "c", "--permits", "4", "--owner", "ann", "--ttl", "1h")
	token := grant["token"].(string)
	expectContains(t, describeJSON(grant["also"]), "fence:"+token+" name:c permits:4 slots:[0]")
	expectContains(t, sh.run("get", "c").mustSucceed(t), "also:", `"b", exclusive`)

	// A refusal names the lock that blocks, and leaves the others free.
	if code, got := sh.json("acquire", "a", "--also", "b"); code != exitBusy || got["name"] != "b" {
		t.Errorf("acquire of a busy name: %d, %v", code, got)
	}
	l.lock("a", []string{"--also", "b", "--wait", "0"}, "true").want(exitNotAcquired, "", `"b" is held by ann`)
	sh.run("get", "a").mustFail(t, exitBusy)

	waiter := l.lock("a", []string{"--also", "b", "--owner", "bob"}, "echo ran")
	waiter.waitForStderr(`"b" is held by ann`)
	const reserved = `reserved for bob, who waits for "b"`
	for _, args := range []string{"get a", "get a --holders 0", "list", "list --holders 0", "acquire a", "watch a --until-free --wait 0"} {
		got := sh.run(strings.Fields(args)...)
		expectContains(t, got.stdout+got.stderr, reserved)
	}
	expectContains(t, sh.run("list").mustSucceed(t), `also holds "c"`, "multi-lock of 2 names")
	expectContains(t, sh.run("get", "a", "-o", "json").mustSucceed(t), `"waitingFor":"b","reserved":1,"reservations":[{"owner":"bob",`)
	expectContains(t, sh.run("list", "-o", "json").mustSucceed(t), `"reservations":[{"owner":"bob",`, `"names":2`, `"also":[{"name":"c",`)
	if _, got := sh.json("get", "a", "--holders", "5"); got["holders"] != nil || got["holderToken"] != nil {
		t.Errorf("a reserved name has a holder: %v", got)
	}
	for format, want := range map[string][]string{"text": {reserved, `also holds "c"`}, "json": {`"waitingFor":"b"`, `"also":[{"name":"c"`}} {
		watch := start(t, "watch", "-o", format, "--endpoints", l.endpoints)
		for _, text := range want {
			watch.waitForStdout(text)
		}
		watch.stop()
	}
	for _, args := range []string{"revoke a", "revoke a --token 999", "release a --force", "release a --force --token 999"} {
		expectContains(t, sh.run(strings.Fields(args)...).mustFail(t, exitBusy), `"a" is not held, but `+reserved)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	sh.run("snapshot", "save", backup)
	expectContains(t, semanode(t, "snapshot", "inspect", backup, "--holds").mustSucceed(t), "reserved, waits for b")
	behind := l.lock("a", nil, "true")
	behind.waitForStderr(`"a" is ` + reserved + "; waiting in the queue at position 1")

	sh.run("release", "c", "--token", token).mustSucceed(t)
	if first, second := waiter.result(), behind.result(); first.stdout != "ran\n" || second.code != exitOK {
		t.Errorf("the waiters ended with %+v and %+v", first, second)
	}
}

func TestMultiLockOutputIsEscaped(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	odd := "b" + hidden
	sh.run("acquire", "c", "--also", odd, "--ttl", "1h").mustSucceed(t)
	waiter := l.lock("a", []string{"--also", odd, "--owner", "eve" + hidden}, "true")
	waiter.waitForStderr("position 1")
	for _, args := range []string{"get a", "get c", "list a", "list c", "revoke c --wait 0"} {
		wantEscaped(t, args, sh.run(strings.Fields(args)...))
		wantEscaped(t, args, sh.run(strings.Fields(args+" -o json")...))
	}
	wantEscaped(t, "revoke a", sh.run("revoke", "a"))
	wantEscaped(t, "lock", result{stderr: waiter.stderr.String()})
}

var pairsDuration = flag.Duration("pairs-duration", 2*time.Second, "minimum duration of TestRandomPairsProgressThroughFailover")

// Sixteen workers run semanode lock on random pairs of five names. Each must complete runs before and after the leader is
// killed. The commands take an flock for each name, and fail if another command has it.
//
// This test is not parallel, because its workers use all CPUs and would starve the tests that run in real time.
func TestRandomPairsProgressThroughFailover(t *testing.T) {
	testutil.Long(t)
	needPrograms(t, "flock")
	c := startNodes(t, 3)
	dir := t.TempDir()
	cl := c.client()
	sh := shell{t, c.endpoints()}
	testutil.Until(t, "the leader has enabled multi-locks", func() bool { // it rejects them for a moment if a node starts late
		return sh.run("acquire", "probe/a", "--also", "probe/b", "--ttl", "1s").code == exitOK
	})
	stdin, keepOpen := pipe(t) // see childMain
	defer keepOpen.Close()
	ctx, stop := context.WithCancel(t.Context())
	var runs [16]atomic.Int64
	var workers sync.WaitGroup
	for i := range runs {
		workers.Go(func() {
			for ctx.Err() == nil {
				order := rand.Perm(5)
				a := fmt.Sprint("name", order[0])
				b := fmt.Sprint("name", order[1])
				cmd := exec.CommandContext(ctx, os.Args[0], "lock", a, "--also", b, "--endpoints", c.endpoints(), "--ttl", "2m", "-q", "--",
					"flock", "-n", "-E", "99", a, "flock", "-n", "-E", "99", b, "sleep", "0.02")
				cmd.Dir = dir
				cmd.Stdin = stdin
				cmd.Env = append(os.Environ(), asSemanode)
				if out, err := cmd.CombinedOutput(); err == nil {
					runs[i].Add(1)
				} else if ctx.Err() == nil {
					t.Errorf("lock %s --also %s: %v (99 means an overlap)\n%s", a, b, err, out)
					return
				}
			}
		})
	}
	defer workers.Wait()
	defer stop()

	// progress lets the workers run for half of the duration. It waits, round by round, for two more runs of each, so
	// that at least one began within the round.
	progress := func(when string) {
		var counts []int64
		for end := time.Now().Add(*pairsDuration / 2); counts == nil || time.Now().Before(end); {
			counts = counts[:0]
			for i := range runs {
				counts = append(counts, runs[i].Load())
			}
			for i, before := range counts {
				testutil.Until(t, fmt.Sprintf("worker %d makes progress %s", i, when), func() bool { return runs[i].Load() >= before+2 })
				counts[i] = runs[i].Load()
			}
		}
		t.Logf("%s, the workers have completed %d to %d runs each", when, slices.Min(counts), slices.Max(counts))
	}
	progress("before the failover")
	c.processes[c.leader(cl)].kill()
	progress("after the failover")
}
