package connlimit

import (
	"container/list"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitSpaceBlocksOnlyDuringABurstOfRealClients(t *testing.T) {
	const limit = 100
	for _, test := range []struct {
		name          string
		authenticated int
		age           time.Duration // of the other connections
		next          time.Duration // until one more authenticates
		want          time.Duration
	}{
		{"flood of idle connections", 0, 0, time.Hour, 0},
		{"flood with a few clients", 5, 0, time.Hour, 0},
		{"burst", 50, 0, 30 * time.Millisecond, 30 * time.Millisecond},
		{"burst that ends", 1000, 0, time.Hour, maxProgress - minProgress},
		{"burst beside old idle connections", 50, maxProtectedAge, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := NewFIFO(limit)
			var last *list.Element
			for range limit - 1 {
				last, _ = f.Add(new(net.TCPConn))
			}
			time.Sleep(test.age)
			for range test.authenticated {
				elem, _ := f.Add(new(net.TCPConn))
				f.Authenticated(elem)
			}
			f.Add(new(net.TCPConn))
			defer time.AfterFunc(test.next, func() { f.Authenticated(last) }).Stop()
			began := time.Now()
			if f.AwaitSpace(); time.Since(began) != test.want {
				t.Errorf("%s: blocked for %v, want %v", test.name, time.Since(began), test.want)
			}
		})
	}
}
