package redis

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestCloseIsDetectedWhileReadingIsPaused(t *testing.T) {
	certificates := httptest.NewTLSServer(nil)
	certificates.Close()
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", secure), func(t *testing.T) {
			g := start(t, Config{CommandTimeout: time.Hour}, newMemory())
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			near, err := net.Dial("tcp", listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer near.Close()
			far, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if secure {
				near, far = tls.Client(near, &tls.Config{InsecureSkipVerify: true}), tls.Server(far, certificates.TLS)
			}
			g.sockets <- far
			c := &client{near, t, bufio.NewReader(near)}
			c.play("MSETNX k a j a => :1")
			var served *conn
			g.mu.Lock()
			for served = range g.conns {
			}
			g.mu.Unlock()
			await := func(what string, condition func() bool) {
				t.Helper()
				testutil.Eventually(t, what, func() error {
					if !condition() {
						return errors.New("not yet")
					}
					return nil
				})
			}
			const count = maxPipeline + 200
			fill := func(command, last string) (release func()) {
				release = g.cluster.block()
				c.write(strings.Repeat(command, count) + last)
				await("the queue is full", func() bool {
					waiting, _, _ := served.queue.peek()
					return len(waiting) == maxPipeline
				})
				return release
			}

			fill(encode("GET", "k"), "")() // a pause leaves the connection usable
			for range count {
				c.expect("$a")
			}

			release := fill(encode("DEL", "j", "a"), encode("DELIFEQ", "k", "a"))
			near.Close()
			await("the close is detected", func() bool { return served.connected.Err() != nil })
			release()
			await("the connection has ended", func() bool { return served.ctx.Err() != nil })
			g.expectWrites("k j k")
		})
	}
}
