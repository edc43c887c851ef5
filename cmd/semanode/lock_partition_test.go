//go:build unix

package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// If the cluster fails, each command keeps running until its lock expires.
func TestLockExitCodesAfterClusterFailure(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	// A failed release does not change the command's exit code.
	unreleased := l.lock("unreleased", shortLease, waitForFile+"exit 4")
	// This command exits while semanode is suspended, so the time of its exit is unknown. If the
	// lock has expired when semanode resumes, it counts as lost, even if the cluster is
	// unreachable.
	stopped := l.lock("stopped", shortLease, "echo pid $$; "+waitForFile+"exit 4")
	unreleased.waitForStdout("ready\n")
	stopped.waitForStdout("ready\n")
	stopped.suspend()
	l.node.Kill()
	unreleased.createFile()
	stopped.createFile()
	time.Sleep(shortTTL)
	stopped.signal(syscall.SIGCONT)
	stopped.want(exitLost, "ready\n", `"stopped": lock lost`)
	unreleased.want(4, "ready\n", fmt.Sprintf(`cannot release "unreleased", which expires within %v: `, shortTTL))
}

// A command has stopped before the next client acquires its lock. The holder is partitioned from a
// healthy cluster while another client waits. The command and its children ignore SIGTERM and keep
// writing to a file.
func TestPartitionedCommandStopsBeforeNextGrant(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	proxy := startCuttableListener(t, l.endpoints)
	proxied := *l
	proxied.endpoints = proxy.addr()
	each := `trap '' TERM; echo ready; while :; do echo x >>"$1"; sleep 0.02; done`
	p := proxied.lock("a", safeLease, fmt.Sprintf("((%[1]s) & %[1]s) & %[1]s", each))
	p.waitForStdoutCount("ready\n", 3)
	token := l.get("a").Token
	proxy.cut()
	type grant struct {
		hold    sema.Info
		written os.FileInfo // the state of the file when the next client acquires the lock
		err     error
	}
	passed := make(chan grant, 1)
	ctx := testContext(t)
	go func() {
		next, err := l.Lock(ctx, "a", client.LockOptions{Owner: "next"})
		if err != nil {
			passed <- grant{err: err}
			return
		}
		written, err := os.Stat(p.file)
		passed <- grant{next.Info(), written, err}
	}()
	next := <-passed
	must(t, next.err)
	p.want(exitLost, "ready\nready\nready\n", `"a": `+lostLine)
	ahead := next.hold.CreatedAt.Sub(next.written.ModTime())
	t.Logf("the last write was %v before the next grant", ahead)
	if ahead <= 0 {
		t.Errorf("the command wrote at %v, after the next grant at %v", next.written.ModTime(), next.hold.CreatedAt)
	}
	if later, err := os.Stat(p.file); err != nil || later.Size() != next.written.Size() {
		t.Errorf("the command wrote after the next grant: %d bytes, then %v, %v", next.written.Size(), later.Size(), err)
	}
	if next.hold.Token <= token {
		t.Errorf("got token %d, want more than %d", next.hold.Token, token)
	}
}

// cuttableListener is a TCP proxy for a node that can simulate a partition.
type cuttableListener struct {
	net.Listener
	mu    sync.Mutex
	ends  []net.Conn
	isCut bool
	tasks sync.WaitGroup
}

func startCuttableListener(t testing.TB, to string) *cuttableListener {
	t.Helper()
	listener, err := net.Listen("tcp", loopback.FreeAddr()) // no other listener may get the port after the cut
	if err != nil {
		t.Fatal(err)
	}
	w := &cuttableListener{Listener: listener}
	w.tasks.Go(func() {
		for {
			here, err := listener.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil || !w.add(here, there) {
				here.Close()
				continue
			}
			w.tasks.Go(func() { _, _ = io.Copy(here, there) })
			w.tasks.Go(func() { _, _ = io.Copy(there, here) })
		}
	})
	t.Cleanup(w.cut)
	return w
}

func (w *cuttableListener) addr() string { return w.Addr().String() }

func (w *cuttableListener) add(ends ...net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ends = append(w.ends, ends...)
	return !w.isCut
}

// cut closes all connections and accepts no more.
func (w *cuttableListener) cut() {
	w.Close()
	w.mu.Lock()
	w.isCut = true
	for _, end := range w.ends {
		end.Close()
	}
	w.mu.Unlock()
	w.tasks.Wait()
}
