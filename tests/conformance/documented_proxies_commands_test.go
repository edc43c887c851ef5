//go:build linux

package conformance

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

// startCommand starts a command of the CLI whose only endpoint is the proxy, and returns its standard output.
func (p *proxyScene) startCommand(args ...string) *testutil.Buffer {
	caFile := p.caFile
	if caFile == "" {
		caFile = p.writePEM(p.ns.systemCA.pem())
	}
	cmd := proc.Command(p.semanode, args...)
	cmd.Args = append(cmd.Args, "--endpoints", publicURL, "--tls-ca", caFile)
	if p.serverName != "" {
		cmd.Args = append(cmd.Args, "--tls-server-name", p.serverName)
	}
	cmd.Env = append(cmd.Env, "SEMANODE_AUTH_TOKEN="+p.token)
	stdout := new(testutil.Buffer)
	cmd.Stdout = stdout
	process, err := proc.Start(cmd, filepath.Join(p.dir, p.uniqueID(args[0])+".log"))
	p.must(err)
	p.onClose(process.Kill)
	return stdout
}

// startWatches starts watches, and returns a function that acquires a new lock and waits until all have reported it.
func (p *proxyScene) startWatches() (awaitChange func()) {
	const (
		prefix = "watched/"
		count  = 8 // a watch also recovers if the proxy happens to send its client's probe to the failed node
	)
	var outputs []*testutil.Buffer
	for range count {
		outputs = append(outputs, p.startCommand("watch", prefix))
	}
	awaitChange = func() {
		lock := p.rival(p.uniqueID(prefix + "lock")).awaitAcquired()
		p.eventually(func(context.Context) error {
			for _, output := range outputs {
				if !strings.Contains(output.String(), lock.Name) {
					return fmt.Errorf("a watch has not reported %s: its output is %q", lock.Name, output)
				}
			}
			return nil
		})
		lock.release()
	}
	awaitChange()
	return awaitChange
}

// startGateway starts a Redis gateway and acquires a lock through it. renew requires that a single renewal succeeds.
func (p *proxyScene) startGateway() (renew func()) {
	const ttlSeconds = "3600"
	name := p.uniqueID("gateway")
	addr := fmt.Sprint("127.0.0.1:", 6390+p.serial.Add(1)) // the network is private, so the port is free
	p.startCommand("redis-gateway", "--listen", addr)
	var conn net.Conn
	p.eventually(func(ctx context.Context) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	context.AfterFunc(p.ctx, func() { conn.Close() })
	p.requireReply(conn, "+OK", "SET", name, "owner", "NX", "EX", ttlSeconds)
	return func() { p.requireReply(conn, ":1", "EXPIRE", name, ttlSeconds) }
}

// requireReply sends a Redis command, and requires the given reply of one line.
func (p *proxyScene) requireReply(conn net.Conn, want string, command ...string) {
	var request strings.Builder
	fmt.Fprintf(&request, "*%d\r\n", len(command))
	for _, word := range command {
		fmt.Fprintf(&request, "$%d\r\n%s\r\n", len(word), word)
	}
	p.must(conn.SetDeadline(time.Now().Add(poll.Patience)))
	_, err := io.WriteString(conn, request.String())
	p.must(err)
	reply, err := bufio.NewReader(conn).ReadString('\n')
	p.must(err)
	if strings.TrimSpace(reply) != want {
		p.failf("the gateway's reply to %v is %q, want %q", command, reply, want)
	}
}
