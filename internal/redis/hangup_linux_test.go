package redis

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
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
				near = tls.Client(near, &tls.Config{InsecureSkipVerify: true})
				far = tls.Server(far, certificates.TLS)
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
			fill := func(command, last string) {
				c.write(strings.Repeat(command, count) + last)
				await("the queue is full", func() bool {
					waiting, _, _ := served.queue.peek()
					return len(waiting) == maxPipeline
				})
			}

			release := g.cluster.block()
			fill(encode("GET", "k"), "")
			release()
			for range count { // a pause leaves the connection usable
				c.expect("$a")
			}

			var blocked atomic.Bool
			g.cluster.setHook(func(ctx context.Context) error { // only the close ends the first swap
				if blocked.Swap(true) {
					return nil
				}
				<-ctx.Done()
				return ctx.Err()
			})
			fill(encode("DEL", "j", "a"), encode("DELIFEQ", "k", "a"))
			await("the first DEL is sent", blocked.Load)
			near.Close()
			await("the connection has ended", func() bool { return served.ctx.Err() != nil })
			g.expectWrites("k j k")
		})
	}
}
