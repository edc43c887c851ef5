package proxy

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// echo returns a proxy without a listener, and a connection through it to a target that echoes its input.
func echo(t *testing.T) (*Proxy, net.Conn) {
	client, accepted := net.Pipe()
	dialed, target := net.Pipe()
	p := &Proxy{ctx: t.Context(), record: true, dial: func(context.Context) (net.Conn, error) { return dialed, nil }}
	p.wg.Go(func() { _, _ = io.Copy(target, target) })
	p.wg.Go(func() { p.serve(accepted) })
	t.Cleanup(p.wg.Wait)
	synctest.Wait()
	return p, client
}

func TestFaultsHoldBackData(t *testing.T) {
	delay := Fault{Responses: Delay, Latency: 5 * time.Second}
	// The client sends "a", "b" and "c" at 0, 1 and 2 s. The first fault is healed at 20 s, and the second at 30 s.
	for name, tc := range map[string]struct {
		faults []Fault
		want   [3]float64 // when each echo arrives
	}{
		"delays do not accumulate":  {[]Fault{delay}, [3]float64{5, 6, 7}},
		"directions add up":         {[]Fault{delay, {Requests: Delay, Latency: time.Second}}, [3]float64{6, 7, 8}},
		"the longest delay applies": {[]Fault{delay, {Responses: Delay, Latency: time.Second}}, [3]float64{5, 6, 7}},
		"healing ends a delay":      {[]Fault{{Requests: Delay, Latency: time.Hour}}, [3]float64{20, 20, 20}},
		"faults heal separately":    {[]Fault{{Requests: Stall}, {Requests: Stall, Containing: "b"}}, [3]float64{20, 30, 30}},
		"after a request":           {[]Fault{{Responses: Delay, Latency: 5 * time.Second, AfterRequest: "b"}}, [3]float64{0, 6, 7}},
		"spared reads":              {[]Fault{{Requests: Stall, Spare: func(b []byte) bool { return string(b) != "c" }}}, [3]float64{0, 1, 20}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, client := echo(t)
				began := time.Now()
				for i, f := range tc.faults {
					time.AfterFunc(time.Duration(20+10*i)*time.Second, p.Inject(f).Heal)
				}
				for i, b := range []byte("abc") {
					time.AfterFunc(time.Duration(i)*time.Second, func() { _, _ = client.Write([]byte{b}) })
				}
				for i, want := range tc.want {
					got := make([]byte, 1)
					if _, err := client.Read(got); err != nil || got[0] != "abc"[i] || time.Since(began).Seconds() != want {
						t.Errorf("read %d returned %q, %v after %v, want it after %v s", i, got, err, time.Since(began), want)
					}
				}
			})
		})
	}
}

func TestDisconnectLosesStalledData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, client := echo(t)
		in := p.Inject(Fault{Responses: Stall})
		if _, err := client.Write([]byte("a")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		in.Disconnect()
		in.Heal()
		if got, err := io.ReadAll(client); err != nil || len(got) > 0 || in.Hits() != 1 {
			t.Errorf("read %q, %v after %d hits, want nothing after one hit", got, err, in.Hits())
		}
	})
}
