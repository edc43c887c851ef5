//go:build unix

// Package postgrestest_test tests package fence and the statements in docs/guides/fencing.md and
// docs/guides/fencing-shared.md against real servers. It starts PostgreSQL itself. For MySQL and MariaDB, run it under
// .ci/with-databases.
package postgrestest_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// server is a PostgreSQL server that listens on a socket in its own directory. Both are removed even if
// the tests are killed, because the shell that starts the server cleans up when its standard input
// closes.
type server struct {
	dir string
	cmd *exec.Cmd
	in  io.Closer
}

var (
	pg       *server
	noServer error // why there is no server; the tests are skipped then
)

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" { // it uses the server of its parent
		os.Exit(m.Run())
	}
	bin, err := binaries()
	if err != nil {
		noServer = err
	} else if pg, err = start(bin); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if pg != nil {
		pg.stop()
	}
	os.Exit(code)
}

// binaries returns the directory of the server's programs.
func binaries() (string, error) {
	if path, err := exec.LookPath("initdb"); err == nil {
		if postgres, err := exec.LookPath("postgres"); err == nil && filepath.Dir(postgres) == filepath.Dir(path) {
			return filepath.Dir(path), nil
		}
	}
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil || len(found) == 0 {
		return "", errors.New("no PostgreSQL server: initdb and postgres are neither in PATH nor in /usr/lib/postgresql/*/bin (apt-get install postgresql)")
	}
	return filepath.Dir(found[len(found)-1]), nil
}

// start creates a server and waits until it accepts connections. If it fails, it leaves nothing
// behind.
func start(bin string) (_ *server, err error) {
	dir, err := os.MkdirTemp("", "fence") // t.TempDir's parent is not readable for the user that runs the server
	if err != nil {
		return nil, err
	}
	s := &server{dir: dir}
	defer func() {
		if err != nil {
			s.stop()
		}
	}()
	as, err := unprivileged(dir)
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	initdb := exec.Command(filepath.Join(bin, "initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	initdb.SysProcAttr = as
	initdb.Dir = dir
	if out, err := initdb.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w\n%s", err, out)
	}
	s.cmd = exec.Command("/bin/sh", "-c", `dir=$0; "$@" & read -r _; kill -QUIT $!; wait $!; rm -rf "$dir"`, dir,
		filepath.Join(bin, "postgres"), "-D", data, "-k", dir, "-F", "-c", "listen_addresses=", "-c", "logging_collector=off")
	s.cmd.SysProcAttr = as
	s.cmd.Dir = dir
	if s.in, err = s.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	log, err := s.cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(log)
	var output []string
	for lines.Scan() {
		if strings.Contains(lines.Text(), "ready to accept connections") {
			go func() { _, _ = io.Copy(io.Discard, log) }() // ends with the server
			return s, nil
		}
		if output = append(output, lines.Text()); strings.Contains(lines.Text(), "FATAL") {
			break
		}
	}
	return nil, fmt.Errorf("postgres did not start:\n%s", strings.Join(output, "\n"))
}

func (s *server) stop() {
	if s.cmd != nil && s.cmd.Process != nil {
		_ = s.in.Close()
		_ = s.cmd.Wait() // its exit status does not matter
	}
	_ = os.RemoveAll(s.dir)
}

// unprivileged returns attributes to run the server as another user, as it refuses to run as root,
// and gives that user the directory.
func unprivileged(dir string) (*syscall.SysProcAttr, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, errU := strconv.ParseUint(u.Uid, 10, 32)
		gid, errG := strconv.ParseUint(u.Gid, 10, 32)
		if err := errors.Join(errU, errG); err != nil {
			return nil, err
		}
		as := &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
		return as, os.Chown(dir, int(uid), int(gid))
	}
	return nil, errors.New("running as root, and there is no user postgres or nobody to run the server as")
}

// skipWithoutServer skips the test if there is no server, or fails it if one is required.
func skipWithoutServer(t *testing.T) {
	t.Helper()
	if noServer != nil {
		testutil.Missing(t, "POSTGRES", "%v", noServer)
	}
}
