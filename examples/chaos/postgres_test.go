//go:build linux

package chaos_test

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// postgres is a throwaway PostgreSQL server.
type postgres struct {
	params string   // the connection parameters, except the database
	url    *url.URL // nil if the server listens only on a Unix socket, which JDBC cannot use
}

// postgresOnLoopback returns the server that .ci/with-databases has started.
func postgresOnLoopback(t *testing.T) *postgres {
	t.Helper()
	address, err := url.Parse(os.Getenv("SEMA_TEST_POSTGRES"))
	testutil.Must(t, err)
	if address.Host == "" {
		t.Fatal("$SEMA_TEST_POSTGRES is not set: run the test with .ci/with-databases")
	}
	params := fmt.Sprintf("host=%s port=%s user=%s", address.Hostname(), address.Port(), address.User.Username())
	return &postgres{params: params, url: address}
}

// startPostgres starts a server with Debian's pg_virtualenv, which removes it when its command exits. That
// command waits for the end of its input, so the server is removed even if the test is killed.
func startPostgres(t *testing.T) *postgres {
	t.Helper()
	if _, err := exec.LookPath("pg_virtualenv"); err != nil {
		testutil.Missing(t, "POSTGRES", "%v (apt-get install postgresql)", err)
	}
	// Under root, the server runs as another user, who cannot enter t.TempDir.
	sockets, err := os.MkdirTemp("", "chaos-postgres")
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(sockets)) })
	if os.Getuid() == 0 {
		mustRun(t, "chown", "postgres", sockets)
	}

	// SIGPIPE would interrupt the cleanup after the test is killed.
	cmd := exec.Command("sh", "-c", `trap '' PIPE; pg_virtualenv "$@" && rm -rf "$0"`, sockets,
		"-t", "-i", "--auth=trust --locale=C --encoding=UTF8",
		"-o", "listen_addresses= ", // the space keeps pg_createcluster from ignoring the setting
		"-o", "unix_socket_directories="+sockets,
		"sh", "-c", `echo "ready host=$0 port=$PGPORT user=$PGUSER"; cat`, sockets)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close()
		testutil.Must(t, cmd.Wait())
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if params, ok := strings.CutPrefix(lines.Text(), "ready "); ok {
			return &postgres{params: params}
		}
		t.Log(lines.Text())
	}
	t.Fatal("PostgreSQL did not start")
	return nil
}

// createDatabase creates a database with the example's schema, and returns the variables that select it.
func (p *postgres) createDatabase(t *testing.T) []string {
	t.Helper()
	name := "bank_" + strings.ToLower(rand.Text())
	database := fmt.Sprintf("%s dbname=%s", p.params, name)
	mustRun(t, "psql", "-X", "-c", "CREATE DATABASE "+name, p.params+" dbname=postgres")
	mustRun(t, "psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", "schema.sql", database)
	env := []string{"DATABASE_URL=" + database}
	if p.url != nil {
		jdbc := fmt.Sprintf("jdbc:postgresql://%s/%s?user=%s", p.url.Host, name, p.url.User.Username())
		env = append(env, "SPRING_DATASOURCE_URL="+jdbc)
	}
	return env
}
