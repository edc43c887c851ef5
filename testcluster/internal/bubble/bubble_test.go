package bubble

import (
	"strings"
	"testing"
)

func TestFindExternalWait(t *testing.T) {
	const socket = "goroutine 7 [IO wait, 2 minutes, synctest bubble 1]:\nnet.(*conn).Read()"
	for _, c := range []struct {
		want   string
		stacks []string
	}{
		{"a socket", []string{socket, "goroutine 8 [select (durable), synctest bubble 1]:", "goroutine 9 [sync.Mutex.Lock, synctest bubble 1]:"}},
		{"a socket", []string{socket, "goroutine 8 [running]:", "goroutine 9 [runnable, synctest bubble 12]:"}},
		{"a socket", []string{socket, "goroutine 8 [select, synctest bubble 1]:"}},
		{"a subprocess", []string{"goroutine 8 gp=0x1 m=nil [syscall, synctest bubble 1]:\nos.(*Process).Wait(...)"}},
		{"a channel", []string{`goroutine 8 [chan receive, synctest bubble 1 labels:{"a": "b"}]:`}},
		{"", []string{socket, "goroutine 8 [runnable, synctest bubble 1]:"}},
		{"", []string{socket, "goroutine 8 [GC assist wait, synctest bubble 1]:"}},
		{"", []string{"goroutine 8 [syscall, synctest bubble 1]:\nos.(*File).Sync(...)"}},
		{"", []string{"goroutine 8 [sync.Mutex.Lock, synctest bubble 1]:"}},
		{"", []string{"goroutine 8 [IO wait]:", "goroutine 9 [IO wait, synctest bubble 12]:"}},
	} {
		got, _ := findExternalWait(strings.Join(c.stacks, "\n\n"), "1")
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q: got %q, want %q", c.stacks, got, c.want)
		}
	}
}
