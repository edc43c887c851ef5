package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// restore restores a backup into the data directory of each node, and starts the nodes.
func (c *nodes) restore(file string, more ...string) *nodes {
	c.t.Helper()
	for i := range c.processes {
		args := append([]string{"snapshot", "restore", file, "--id", localID(i), "--data-dir", filepath.Join(c.dir, localID(i)), "--peers", c.peers()}, more...)
		expectContains(c.t, semanode(c.t, args...).mustSucceed(c.t), localID(i)+" in ", "continue from the clock", "Check the clock")
	}
	c.startAll()
	return c
}

// A backup can be saved, inspected and restored from the command line.
func TestSnapshotSaveInspectRestore(t *testing.T) {
	t.Parallel()
	endpoints := startNodes(t, 3, "--cluster-name", "dev").endpoints()
	file := filepath.Join(t.TempDir(), "sema.backup")
	acquire := func(endpoints, name, owner string) uint64 {
		var grant struct {
			Token uint64 `json:",string"`
		}
		out := semanode(t, "acquire", name, "--owner", owner, "--ttl", "1h", "--endpoints", endpoints, "-o", "json").mustSucceed(t)
		must(t, json.Unmarshal([]byte(out), &grant))
		return grant.Token
	}
	job := acquire(endpoints, "job", "alice")
	task := acquire(endpoints, "task", "bob")
	save := []string{"snapshot", "save", file, "--endpoints", endpoints}
	expectContains(t, semanode(t, save...).mustSucceed(t), "holds:", "2", "(leader)", "sha256:", "last token:")
	info, err := os.Stat(file)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v", info, err)
	}
	expectContains(t, semanode(t, save...).mustFail(t, exitUsage), file+" already exists", "--force")
	semanode(t, append(save, "--force")...).mustSucceed(t)
	expectOnlyFile(t, file)

	piped := semanode(t, "snapshot", "save", "-", "--endpoints", strings.Split(endpoints, ",")[1], "-o", "json")
	var summary backupJSON
	if err := json.Unmarshal([]byte(piped.portableStderr()), &summary); err != nil || summary.Holds != 2 || summary.Bytes != int64(len(piped.stdout)) || piped.code != 0 {
		t.Errorf("to stdout: code %d, %d bytes, %q, %v", piped.code, len(piped.stdout), piped.stderr, err)
	}

	var b backupJSON
	if err := json.Unmarshal([]byte(semanode(t, "snapshot", "inspect", file, "--holds", "-o", "json").mustSucceed(t)), &b); err != nil {
		t.Fatal(err)
	}
	if b.Holds != 2 || len(*b.Semaphores) != 2 || (*b.Semaphores)[0].Name != "job" || (*b.Semaphores)[0].Owner != "alice" || len(b.Members) != 3 || b.LastToken != fmt.Sprint(task) {
		t.Errorf("inspect: %+v", b)
	}
	expectContains(t, semanode(t, "snapshot", "inspect", file, "--holds").mustSucceed(t), "NAME", "job", "alice", "1h0m0s", "continue from the clock")

	dir := dataDir(t)
	part := []string{"snapshot", "restore", file, "--id", "n1", "--peers", "n1=" + loopback.FreeAddr(), "--drop-prefix", "jo", "--drop-prefix", "x,"}
	expectContains(t, semanode(t, append(part, "--data-dir", filepath.Join(dir, "text"))...).mustSucceed(t), "1, 1 dropped")
	expectContains(t, semanode(t, append(part, "--data-dir", filepath.Join(dir, "json"), "-o", "json")...).mustSucceed(t), `"holds":1,"dropped":1,`)

	fresh := newNodes(t, 1, "--cluster-name", "dev").restore(file)
	got := semanode(t, "get", "job", "--endpoints", fresh.endpoints(), "-o", "json").mustSucceed(t)
	expectContains(t, got, `"owner":"alice"`, fmt.Sprintf(`"holderToken":"%d"`, job))
	next := acquire(fresh.endpoints(), "new", "carol")
	if lost := acquire(endpoints, "lost", "dave"); next <= lost {
		t.Errorf("the restored cluster granted token %d, want more than the old cluster's %d", next, lost)
	}

	second := filepath.Join(t.TempDir(), "second.backup") // a backup of the restored cluster
	semanode(t, "snapshot", "save", second, "--endpoints", fresh.endpoints()).mustSucceed(t)
	again := newNodes(t, 1, "--cluster-name", "dev").restore(second, "--drop-holds")
	if out := semanode(t, "list", "--endpoints", again.endpoints(), "-o", "json").mustSucceed(t); !strings.Contains(out, `"semaphores":[]`) {
		t.Errorf("after --drop-holds, list printed %s", out)
	}
	if last := acquire(again.endpoints(), "job", "erin"); last <= next {
		t.Errorf("the second restore granted token %d, want more than %d", last, next)
	}
}

// expectOnlyFile checks that file is the only entry in its directory.
func expectOnlyFile(t testing.TB, file string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Dir(file))
	if err != nil || len(entries) != 1 {
		t.Errorf("the directory of %s contains %v, %v", file, entries, err)
	}
}

// Two of three nodes are lost with their disks. The procedure in docs/operating/backup.md recovers every
// acknowledged lock, and tokens keep increasing.
func TestSnapshotRecoversFromQuorumLoss(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3)
	cl := c.client()
	held := map[string]uint64{}
	var highest uint64
	for i := range 50 {
		name := "job/" + strconv.Itoa(i)
		info, err := cl.Acquire(testContext(t), name, "alice", time.Hour)
		if err != nil || info.Status != sema.Acquired {
			t.Fatalf("%+v, %v", info, err)
		}
		held[name] = info.Token
		highest = info.Token
	}
	c.waitCaughtUp(cl) // otherwise the survivor might lack the latest entries
	c.killAll()
	for i := range 2 {
		if err := os.RemoveAll(filepath.Join(c.dir, localID(i))); err != nil {
			t.Fatal(err)
		}
	}
	c.start(2)
	c.status(newClient(t, c.grpc[2])) // waits until the survivor responds
	expectTimeout(t, []string{"snapshot", "save", filepath.Join(t.TempDir(), "x"), "--endpoints", c.grpc[2]}, "no leader")
	c.processes[2].kill()

	file := filepath.Join(t.TempDir(), "survivor.backup")
	expectContains(t, semanode(t, "snapshot", "save", file, "--data-dir", filepath.Join(c.dir, "n3")).mustSucceed(t), "(directory)", "50")
	fresh := newNodes(t, 3).restore(file)
	fc := fresh.client()
	page, err := fc.List(testContext(t), sema.ListRequest{Limit: sema.MaxPageSize})
	if err != nil || len(page.Infos) != len(held) {
		t.Fatalf("%d of %d locks were restored: %v", len(page.Infos), len(held), err)
	}
	for _, info := range page.Infos {
		if held[info.Name] != info.Token {
			t.Errorf("%s has token %d, had %d", info.Name, info.Token, held[info.Name])
		}
	}
	if info, err := fc.Acquire(testContext(t), "next", "bob", time.Minute); err != nil || info.Token <= highest {
		t.Errorf("token %d after %d, %v", info.Token, highest, err)
	}
	if _, err := fc.TouchToken(testContext(t), "job/7", held["job/7"]); err != nil {
		t.Errorf("a holder's touch: %v", err)
	}
}

// inspect and restore reject damaged and incomplete backups, and give the reason.
func TestSnapshotRejectsDamagedBackups(t *testing.T) {
	t.Parallel()
	endpoint := startEmbeddedNode(t).GRPCAddr()
	dir := t.TempDir()
	file := filepath.Join(dir, "sema.backup")
	semanode(t, "snapshot", "save", file, "--endpoints", endpoint).mustSucceed(t)
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	flipped := bytes.Clone(data)
	next := bytes.Clone(data)
	flipped[len(flipped)-40] ^= 4
	next[11] = 9
	for _, tc := range []struct {
		name, want string
		data       []byte
	}{
		{"empty", "empty or not a Sema backup", nil},
		{"cut", "unexpected end of file", data[:len(data)-7]},
		{"flipped", "", flipped},
		{"longer", "unexpected data after the checksum", append(bytes.Clone(data), 'x')},
		{"next version", "format version 9", next},
		{"not a backup", "empty or not a Sema backup", []byte("#!/bin/sh\nexit 0\n")},
	} {
		path := filepath.Join(dir, strings.ReplaceAll(tc.name, " ", "-"))
		if err := os.WriteFile(path, tc.data, 0o600); err != nil {
			t.Fatal(err)
		}
		expectContains(t, semanode(t, "snapshot", "inspect", path).mustFail(t, exitFailed), path, tc.want)
		target := filepath.Join(dir, "restored")
		line := semanode(t, "snapshot", "restore", path, "--id", "n1", "--data-dir", target, "--peers", "n1=127.0.0.1:7373").mustFail(t, exitFailed)
		expectContains(t, line, "cannot restore "+path, tc.want)
		if _, err := os.Stat(target); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: %s was created: %v", tc.name, target, err)
		}
	}
	expectContains(t, semanode(t, "snapshot", "inspect", filepath.Join(dir, "none")).mustFail(t, exitFailed), "no such file")
	expectContains(t, semanode(t, "snapshot", "save", filepath.Join(dir, "x"), "--data-dir", dir).mustFail(t, exitFailed), "not a node's data directory")
}

// A failed backup leaves no file, whether the cluster is unreachable, the connection breaks or the user
// presses Ctrl-C.
func TestFailedSnapshotSaveLeavesNoFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "sema.backup")
	expectTimeout(t, []string{"snapshot", "save", file, "--endpoints", loopback.FreeAddr()}, "no leader found")

	endpoint := startEmbeddedNode(t).GRPCAddr()
	cl := newClient(t, endpoint)
	var acquiring sync.WaitGroup // concurrent requests share their syncs
	for i := range 700 {         // about 200 KB
		acquiring.Go(func() {
			if _, err := cl.Acquire(testContext(t), fmt.Sprintf("job/%d", i), strings.Repeat("o", 256), time.Hour); err != nil {
				t.Error(err)
			}
		})
	}
	acquiring.Wait()
	for _, how := range []string{"connection lost", "Ctrl-C"} {
		proxy := newThrottlingProxy(t, endpoint, 100<<10)
		p := start(t, "snapshot", "save", file, "--endpoints", proxy.addr)
		testutil.Until(t, "part of the backup has been written", func() bool {
			parts, err := filepath.Glob(file + ".tmp-*")
			if err != nil || len(parts) != 1 || !proxy.full() {
				return false
			}
			info, err := os.Stat(parts[0])
			return err == nil && info.Size() > 0
		})
		if how == "Ctrl-C" {
			p.signal(syscall.SIGINT)
			expectContains(t, p.result().mustFail(t, exitFailed), "interrupted")
		} else {
			proxy.cut()
			expectContains(t, p.result().mustFail(t, exitFailed), "backup incomplete after", "try again")
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: files left behind: %v, %v", how, left, err)
		}
	}
	semanode(t, "snapshot", "save", file, "--endpoints", endpoint).mustSucceed(t)
	expectOnlyFile(t, file)
}

// throttlingProxy forwards a given number of response bytes at full speed, and then one byte at a time
// so that the client does not time out.
type throttlingProxy struct {
	addr   string
	closed chan struct{} // closed when throttling starts
	cut    func()        // closes all connections and the listener
}

func newThrottlingProxy(t testing.TB, to string, most int64) *throttlingProxy {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	v := &throttlingProxy{addr: lis.Addr().String(), closed: make(chan struct{})}
	done := make(chan struct{})
	server := make(chan net.Conn, 2)
	go func() {
		defer close(done)
		down, err := lis.Accept()
		if err != nil {
			return
		}
		defer down.Close()
		up, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer up.Close()
		server <- down
		server <- up
		clientDone := make(chan struct{})
		go func() { defer close(clientDone); _, _ = io.Copy(up, down) }()
		_, _ = io.CopyN(down, up, most)
		close(v.closed)
		drip := time.NewTicker(50 * time.Millisecond)
		defer drip.Stop()
		for {
			select {
			case <-clientDone: // closed when either connection is
				return
			case <-drip.C:
				_, _ = io.CopyN(down, up, 1)
			}
		}
	}()
	v.cut = func() {
		lis.Close()
		for {
			select {
			case conn := <-server:
				conn.Close()
			case <-done:
				return
			}
		}
	}
	t.Cleanup(v.cut)
	return v
}

func (v *throttlingProxy) full() bool {
	select {
	case <-v.closed:
		return true
	default:
		return false
	}
}

// Variables for other commands neither prevent a backup nor change its source.
func TestSnapshotSaveIgnoresUnrelatedVariables(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "x")
	r := runInProcess(t, map[string]string{"SEMANODE_ENDPOINTS": loopback.FreeAddr()}, "snapshot", "save", file, "--data-dir", filepath.Join(dir, "n"))
	if text := r.mustFail(t, exitFailed); strings.Contains(text, "--data-dir cannot be combined") {
		t.Errorf("unexpected output: %s", text)
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but never responds
	must(t, err)
	defer lis.Close()
	r = runInProcess(t, map[string]string{"SEMANODE_DATA_DIR": filepath.Join(dir, "n")}, "snapshot", "save", file, "--rpc-timeout", "100ms", "--endpoints", lis.Addr().String())
	if text := r.mustFail(t, exitFailed); strings.Contains(text, dir+"/n") {
		t.Errorf("unexpected output: %s", text)
	}
	expectContains(t, runInProcess(t, nil, "snapshot", "save", file, "--data-dir", dir, "--endpoints", "a:1").mustFail(t, exitUsage), "--data-dir cannot be combined")
}
