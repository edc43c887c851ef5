package client_test

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

const (
	crashWarning = "seems to have crashed soon after its start"
	memberTTL    = 20 * time.Second
)

// tagOf returns the tag of another process on this host.
func tagOf(pid int) string {
	host, _, _ := client.ProcessOf(client.ThisProcessTag())
	return fmt.Sprintf("@%s.%d.00", host, pid) // no real nonce has a leading zero
}

// addMember adds a member without a worker to the group of numbered(10), and returns a function that renews it.
func (f *fleet) addMember(tag string, ttl time.Duration) (renew func()) {
	group := client.GroupName("feeds", numbered(10))
	member, err := f.node.Acquire(f.Context(), wire.AcquireRequest{Name: group, Owner: "old#key" + tag, Timeout: ttl, Terms: &sema.Terms{Permits: 100}})
	testutil.Must(f, err)
	return func() {
		_, err := f.node.Touch(f.Context(), wire.TouchRequest{Name: group, Token: member.Token})
		testutil.Must(f, err)
	}
}

// restart starts the worker whose join the tests observe.
func (f *fleet) restart() *testWorker {
	w := f.add(numbered(10), client.LockOptions{Owner: "new"}, untilCanceled)
	f.pass(time.Millisecond)
	return w
}

func (f *fleet) requireJoined(want bool) {
	f.Helper()
	group, err := f.node.Get(f.Context(), sema.GetRequest{Name: client.GroupName("feeds", numbered(10)), Holders: 100})
	testutil.Must(f, err)
	joined := slices.ContainsFunc(group.Holders, func(m sema.Info) bool {
		return strings.HasPrefix(m.Owner, "new#") && strings.HasSuffix(m.Owner, client.ThisProcessTag())
	})
	if joined != want {
		f.Errorf("the worker has joined: %t, want %t", joined, want)
	}
}

func TestSpreadWaitsOnlyForCrashedMemberOfItsHost(t *testing.T) {
	const noProcess = 999_999_999
	for description, c := range map[string]struct {
		tag                   string
		isOld, isAlone, waits bool
	}{
		"ended process":   {tag: tagOf(noProcess), waits: runtime.GOOS != "windows"},
		"repeated PID":    {tag: tagOf(os.Getpid()), waits: true},
		"running process": {tag: tagOf(1)},
		"this process":    {tag: client.ThisProcessTag()},
		"another host":    {tag: fmt.Sprintf("@00.%d.00", os.Getpid())},
		"no tag":          {},
		"single crash":    {tag: tagOf(os.Getpid()), isOld: true},
		"no other member": {tag: tagOf(os.Getpid()), isAlone: true},
	} {
		t.Run(description, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				if !c.isAlone {
					f.addIdle(1, numbered(10))
					f.pass(0)
				}
				renew := f.addMember(c.tag, memberTTL)
				for i := 0; c.isOld && i < 2; i++ {
					f.pass(memberTTL / 2)
					renew()
				}
				f.restart()
				f.requireJoined(!c.waits)
				f.pass(memberTTL - time.Second)
				f.requireJoined(!c.waits)
				f.pass(2 * time.Second)
				f.requireJoined(true)
				f.requireWarnings(crashWarning, map[bool]int{true: 1}[c.waits])
			})
		})
	}
}

func TestSpreadEndsItsWaitForCrashedMember(t *testing.T) {
	for description, end := range map[string]func(f *fleet, renew func()){
		"it renews":        func(_ *fleet, renew func()) { renew() },
		"the others leave": func(f *fleet, _ func()) { f.workers[0].stop() },
		"one TTL passes":   func(f *fleet, _ func()) { f.pass(sema.DefaultTimeout - settleTime - time.Second) },
		"reads fail": func(f *fleet, _ func()) {
			f.reject(sema.ErrUnauthenticated, func(req any) bool { _, isRead := req.(sema.GetRequest); return isRead })
		},
	} {
		t.Run(description, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.addIdle(1, numbered(10))
				f.pass(0)
				renew := f.addMember(tagOf(os.Getpid()), time.Hour)
				f.restart()
				f.pass(settleTime)
				f.requireJoined(false)
				end(f, renew)
				f.pass(time.Second)
				f.node.Intercept(nil)
				f.requireJoined(true)
			})
		})
	}
}

func TestSpreadStopsAtOnceWhileItWaitsToJoin(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.addIdle(1, numbered(10))
		f.pass(0)
		f.addMember(tagOf(os.Getpid()), memberTTL)
		w := f.restart()
		w.stop()
		f.pass(0)
		if !w.hasEnded() {
			f.Error("Spread has not returned")
		}
		f.requireJoined(false)
	})
}
