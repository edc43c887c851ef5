package clientport

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsOfManyConnectionsTakeTurnsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns = 3*readsPerRound + 1
		port := New(Config{MaxConns: conns})
		nextRound := make(chan struct{})
		port.reads.yield = func() { <-nextRound }
		dialed := make(pipes, 1)
		lis := port.Listen(dialed)
		defer lis.Close()
		accept := func() (client, server net.Conn) {
			client, far := net.Pipe()
			dialed <- far
			server, err := lis.Accept()
			if err != nil {
				t.Fatal(err)
			}
			return client, server
		}
		returned := make(chan int, conns)
		for i := range conns {
			client, server := accept()
			go func() {
				_, _ = server.Read(make([]byte, 1))
				returned <- i
			}()
			if i%2 == 0 {
				_, _ = client.Write([]byte{1})
			} else {
				client.Close() // thousands of clients can also leave at once
			}
			synctest.Wait()
		}

		_, timedOut := accept()
		_ = timedOut.SetReadDeadline(time.Now())
		_, _ = timedOut.Read(make([]byte, 1)) // the bubble would deadlock if this needed a turn

		for first := 0; first < conns; first += readsPerRound {
			if first > 0 {
				nextRound <- struct{}{}
				synctest.Wait()
			}
			var got, want []int
			for len(returned) > 0 {
				got = append(got, <-returned)
			}
			slices.Sort(got)
			for i := first; i < min(first+readsPerRound, conns); i++ {
				want = append(want, i)
			}
			if !slices.Equal(got, want) {
				t.Errorf("a round served the connections %v, want %v", got, want)
			}
		}
	})
}

func TestOneTurnDrainsAConnectionUpToALimit(t *testing.T) {
	const buffer = 4096
	for name, test := range map[string]struct {
		writes []int
		turns  int
	}{
		"small messages":    {[]int{100, 100, 100}, 3},
		"one large message": {[]int{100*buffer + 1, 100}, 2},
		"endless data":      {[]int{3 * bytesPerTurn}, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			port := New(Config{MaxConns: 1})
			client, far := net.Pipe()
			defer client.Close()
			server := &listenedConn{Conn: far, listener: &listener{port: port}}
			for _, size := range test.writes {
				go func() { _, _ = client.Write(make([]byte, size)) }()
				for left := size; left > 0; {
					n, err := server.Read(make([]byte, buffer))
					if err != nil {
						t.Fatal(err)
					}
					left -= n
				}
			}
			if turns := readsPerRound - port.reads.left; turns != test.turns {
				t.Errorf("%s: took %d turns, want %d", name, turns, test.turns)
			}
		})
	}
}
