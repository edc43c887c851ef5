package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// ownDisk returns a command that runs another one with a disk of this size mounted on dir. The disk
// vanishes with the process.
func ownDisk(t *testing.T, dir, size string) []string {
	t.Helper()
	testutil.Slow(t)
	disk := []string{"unshare", "--mount", "--map-root-user", "sh", "-c", `mount -t tmpfs -o size=` + size + ` none "$0" && exec "$@"`, dir}
	if out, err := exec.Command(disk[0], append(disk[1:], "true")...).CombinedOutput(); err != nil {
		testutil.Missing(t, "ROOT", "cannot mount a tmpfs in a private namespace: %v: %s", err, out)
	}
	return disk
}

// A node with a full disk says so and ends, as it can no longer keep its promises. Holds alone may
// not fill the disk, since they are refused before; then the test fills it in another way.
func TestDiskIsFull(t *testing.T) {
	t.Parallel()
	for store, size := range map[string]string{"boltdb": "512k", "wal": "18m"} { // enough for one segment
		t.Run(store, func(t *testing.T) {
			if store == "wal" { // has to write a whole segment
				testutil.Long(t)
			}
			t.Parallel()
			dir, addr := t.TempDir(), loopback.FreeAddr()
			p := startWith(t, ownDisk(t, dir, size), nil, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--peers", "n1="+addr,
				"--grpc-addr", "127.0.0.1:0", "--log-level", "off", "--log-store", store)
			p.waitForStdout("is ready")
			_, rest, _ := strings.Cut(p.stdout.String(), "clients at ")
			endpoint, _, _ := strings.Cut(rest, ",")
			others := fmt.Sprintf("/proc/%d/root%s/others", p.cmd.Process.Pid, dir) // the disk is mounted for that process only
			acquireUntil(t, endpoint, p.done, func() { fill(t, others) })
			expectContains(t, p.result().mustFail(t, exitFailed), "node n1 stopped: disk failed: writing the log", "no space left on device")
		})
	}
}

// If the disk is full while a backup is written, no new backup appears, and the old one stays.
func TestSnapshotDiskIsFull(t *testing.T) {
	t.Parallel()
	endpoint := startEmbeddedNode(t).GRPCAddr()
	cl := newClient(t, endpoint)
	for i := range 300 {
		_, err := cl.Acquire(within(t), fmt.Sprintf("job/%d", i), strings.Repeat("o", 256), time.Hour)
		must(t, err)
	}
	dir := t.TempDir()
	by := append(ownDisk(t, dir, "64k"), "sh", "-c", `echo the old one >"$0/kept"; "$@"; code=$?; ls -A "$0"; cat "$0/kept"; exit $code`, dir)
	r := startWith(t, by, nil, "snapshot", "save", dir+"/kept", "--force", "--endpoints", endpoint).result()
	expectContains(t, r.mustFail(t, exitFailed), "no space left on device")
	if r.stdout != "kept\nthe old one\n" {
		t.Errorf("left is %q", r.stdout)
	}
}

// fill uses up all free space of a disk.
func fill(t *testing.T, path string) {
	f, err := os.Create(path)
	if err != nil {
		t.Logf("nothing else takes room: %v", err) // the node has ended, and the disk with it
		return
	}
	defer f.Close()
	for part := make([]byte, 4096); err == nil; {
		_, err = f.Write(part)
	}
}

// acquireUntil acquires holds with long names until done is closed. When the node refuses them for
// lack of space, it calls full once, and goes on with touches.
func acquireUntil(t *testing.T, endpoint string, done <-chan struct{}, full func()) {
	t.Helper()
	cl, err := client.New(client.Config{Endpoints: []string{endpoint}})
	must(t, err)
	defer cl.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { // ends all calls with the node
		<-done
		cancel()
	}()
	var number atomic.Int64
	var wg sync.WaitGroup
	var once sync.Once
	for range 64 {
		wg.Go(func() {
			held := ""
			for ctx.Err() == nil {
				name := fmt.Sprintf("%d/%s", number.Add(1), strings.Repeat("n", 500))
				switch _, err := cl.Acquire(ctx, name, strings.Repeat("o", 256), time.Hour); {
				case err == nil:
					held = name
				case errors.Is(err, sema.ErrFull):
					once.Do(full)
					_, _ = cl.Touch(ctx, held) // the result does not matter, only that it is written
				}
			}
		})
	}
	wg.Wait()
}

// A node does not start if there is no space for its first segment, and says why.
func TestDiskIsTooSmall(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), loopback.FreeAddr()
	p := startWith(t, ownDisk(t, dir, "96k"), nil, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--peers", "n1="+addr,
		"--grpc-addr", "127.0.0.1:0", "--log-level", "off")
	expectContains(t, p.result().mustFail(t, exitFailed), "cannot open the log "+dir+"/wal", "no space left on device")
}
