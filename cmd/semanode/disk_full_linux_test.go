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
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// privateDisk returns a wrapper command that mounts a private tmpfs of the given size on dir. The mount
// disappears when the process exits.
func privateDisk(t *testing.T, dir, size string) []string {
	t.Helper()
	testutil.Slow(t)
	disk := []string{"unshare", "--mount", "--map-root-user", "sh", "-c", `mount -t tmpfs -o size=` + size + ` none "$0" && exec "$@"`, dir}
	if out, err := exec.Command(disk[0], append(disk[1:], "true")...).CombinedOutput(); err != nil {
		testutil.Missing(t, "ROOT", "cannot mount a tmpfs in a private namespace: %v: %s", err, out)
	}
	return disk
}

// A node whose disk is full reports the error and exits, because it can no longer persist its state.
// The node rejects acquires before they fill the disk, so the test uses up the remaining space itself.
func TestServeExitsWhenDiskIsFull(t *testing.T) {
	t.Parallel()
	for store, size := range map[string]string{"boltdb": "512k", "wal": "18m"} { // 18 MB fits one segment
		t.Run(store, func(t *testing.T) {
			if store == "wal" { // has to write a whole segment
				testutil.Long(t)
			}
			t.Parallel()
			dir := t.TempDir()
			addr := loopback.FreeAddr()
			p := startWith(t, privateDisk(t, dir, size), nil, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--peers", "n1="+addr,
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

// If the disk fills up during a backup, no partial file remains and the previous backup is kept.
func TestSnapshotSaveKeepsOldBackupWhenDiskIsFull(t *testing.T) {
	t.Parallel()
	endpoint := startEmbeddedNode(t).GRPCAddr()
	cl := newClient(t, endpoint)
	for i := range 300 {
		_, err := cl.Acquire(testContext(t), fmt.Sprintf("job/%d", i), strings.Repeat("o", 256), time.Hour)
		must(t, err)
	}
	dir := t.TempDir()
	by := append(privateDisk(t, dir, "64k"), "sh", "-c", `echo the old one >"$0/kept"; "$@"; code=$?; ls -A "$0"; cat "$0/kept"; exit $code`, dir)
	r := startWith(t, by, nil, "snapshot", "save", dir+"/kept", "--force", "--endpoints", endpoint).result()
	expectContains(t, r.mustFail(t, exitFailed), "no space left on device")
	if r.stdout != "kept\nthe old one\n" {
		t.Errorf("the directory and the old backup are %q, want them unchanged", r.stdout)
	}
}

// fill uses up all free space of a disk.
func fill(t *testing.T, path string) {
	f, err := os.Create(path)
	if err != nil {
		t.Logf("cannot fill the disk: %v", err) // the node has exited, which removed the mount
		return
	}
	defer f.Close()
	for part := make([]byte, 4096); err == nil; {
		_, err = f.Write(part)
	}
}

// acquireUntil acquires locks with long names until done is closed. Once the node rejects them for lack
// of space, it calls full and continues with renewals.
func acquireUntil(t *testing.T, endpoint string, done <-chan struct{}, full func()) {
	t.Helper()
	cl, err := client.New(client.Config{Endpoints: []string{endpoint}})
	must(t, err)
	defer cl.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { // cancels the calls when the node exits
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
					_, _ = cl.Touch(ctx, held) // only the log write matters
				}
			}
		})
	}
	wg.Wait()
}

// A node without space for its first WAL segment reports that and does not start.
func TestServeFailsOnTooSmallDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr := loopback.FreeAddr()
	p := startWith(t, privateDisk(t, dir, "96k"), nil, "serve", "--id", "n1", "--data-dir", dir, "--raft-addr", addr, "--peers", "n1="+addr,
		"--grpc-addr", "127.0.0.1:0", "--log-level", "off")
	expectContains(t, p.result().mustFail(t, exitFailed), "cannot open the log "+dir+"/wal", "no space left on device")
}
