//go:build linux

package gatewaytest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/semanode/sema/internal/testutil"
)

func TestLibraries(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	addr := c.startGateway(t)
	program := func(t *testing.T, path string, args ...string) {
		if out, code := run(t, path, args...); code != 0 {
			t.Errorf("exit code %d:\n%s", code, out)
		}
	}
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("redis-py/RESP", protocol), func(t *testing.T) {
			program(t, setting(t, "SEMA_REDIS_PYTHON"), "programs/redis_py.py", fmt.Sprintf("redis://%s?protocol=%d", addr, protocol))
		})
		t.Run(fmt.Sprint("redsync/RESP", protocol), func(t *testing.T) {
			client := redis.NewClient(&redis.Options{Addr: addr, Protocol: protocol, ReadTimeout: testutil.Timeout})
			defer client.Close()
			testRedsync(t, client)
		})
	}
	t.Run("redlock", func(t *testing.T) {
		program(t, "node", nodeProgram(t, "redlock.mjs"), "redis://"+addr)
	})
	t.Run("sesamecare-redlock", func(t *testing.T) {
		program(t, "node", nodeProgram(t, "sesamecare_redlock.mjs"), "redis://"+addr)
	})
	t.Run("native locks", func(t *testing.T) { testNativeLocks(t, c, connect(t, addr, 2)) })
	for name, exchanges := range sequences {
		t.Run(name, func(t *testing.T) { expect(t, connect(t, addr, 2), exchanges) })
	}
}

func testRedsync(t *testing.T, client *redis.Client) {
	locks := redsync.New(goredis.NewPool(client))
	mutex := func(options ...redsync.Option) *redsync.Mutex {
		return locks.NewMutex(t.Name(), append([]redsync.Option{redsync.WithExpiry(time.Hour)}, options...)...)
	}
	check := func(what string, want bool, call func() (bool, error)) {
		t.Helper()
		if ok, err := call(); ok != want {
			t.Fatalf("%s = %v, %v; want %v", what, ok, err, want)
		}
	}
	try := func(m *redsync.Mutex) func() (bool, error) {
		return func() (bool, error) { err := m.TryLock(); return err == nil, err }
	}

	first := mutex()
	second := mutex()
	check("lock a free name", true, try(first))
	check("lock a held name", false, try(second))
	check("extend", true, mutex(redsync.WithValue(first.Value()), redsync.WithExpiry(5*time.Hour)).Extend)
	if ttl, err := client.PTTL(t.Context(), t.Name()).Result(); err != nil || ttl.Round(time.Hour) != 5*time.Hour {
		t.Errorf("TTL after extending = %v, %v; want 5h", ttl, err)
	}
	check("shorten", true, func() (bool, error) { return client.PExpire(t.Context(), t.Name(), time.Millisecond).Result() })
	testutil.Eventually(t, "the lock expires", second.TryLock)
	check("extend an expired lock", false, first.Extend)
	check("unlock an expired lock", false, first.Unlock)
	check("unlock", true, second.Unlock)

	var holders atomic.Int32
	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			m := mutex(redsync.WithTries(10_000), redsync.WithRetryDelay(5*time.Millisecond))
			for range 5 {
				if err := m.LockContext(t.Context()); err != nil {
					t.Error(err)
					return
				}
				alone := holders.Add(1) == 1
				extended, _ := m.Extend()
				holders.Add(-1)
				if released, err := m.Unlock(); !alone || !extended || !released {
					t.Errorf("only holder: %v, extended: %v, released: %v, %v", alone, extended, released, err)
				}
			}
		})
	}
	workers.Wait()
}

// testNativeLocks checks that the gateway and the CLI exclude each other.
func testNativeLocks(t *testing.T, c *cluster, gateway *conn) {
	if out, code := c.cli(t, "acquire", "native", "--owner", "cli", "--ttl", "1h"); code != 0 {
		t.Fatalf("acquire: exit code %d: %s", code, out)
	}
	expect(t, gateway, []exchange{
		{[]string{"SET", "native", "library", "NX"}, "$-1"},
		{[]string{"DEL", "native"}, "-"},
		{[]string{"GET", "native"}, `$"sema-lock:cli"`},
		{[]string{"SET", "foreign", "library", "NX"}, "+OK"},
	})
	if out, code := c.cli(t, "acquire", "foreign", "--owner", "cli"); code != 3 {
		t.Errorf("acquire of a library's lock: exit code %d, want 3: %s", code, out)
	}
	token := gateway.must(t, "SEMA.TOKEN", "foreign", "library")
	if out, _ := c.cli(t, "get", "foreign", "--output", "json"); token.null || !strings.Contains(out, `"`+token.text+`"`) {
		t.Errorf("SEMA.TOKEN = %v, but the lock is %s", token, out)
	}
}

// exchange is a command and the beginning of its expected reply.
type exchange struct {
	args []string
	want string
}

func expect(t *testing.T, c *conn, exchanges []exchange) {
	t.Helper()
	for _, e := range exchanges {
		if got := c.must(t, e.args...).String(); !strings.HasPrefix(got, e.want) {
			t.Errorf("%q = %s, want %s", e.args, got, e.want)
		}
	}
}

const releaseScript = `if redis.call("get", KEYS[1]) ~= ARGV[1] then return 0 end return redis.call("del", KEYS[1])`

const refreshScript = `if redis.call("get", KEYS[1]) ~= ARGV[1] then return 0 end
if ARGV[2] == "0" then return redis.call("persist", KEYS[1]) end
return redis.call("expire", KEYS[1], ARGV[2])`

// sequences imitates libraries whose languages the default CI run does not install.
var sequences = map[string][]exchange{
	"like Laravel": {
		{[]string{"SELECT", "1"}, "+OK"},
		{[]string{"SETNX", "laravel:job", "a"}, ":1"},
		{[]string{"SETNX", "laravel:job", "b"}, ":0"},
		{[]string{"EVAL", refreshScript, "1", "laravel:job", "a", "3600"}, ":1"},
		{[]string{"EVAL", refreshScript, "1", "laravel:job", "a", "0"}, ":1"},
		{[]string{"TTL", "laravel:job"}, ":-1"},
		{[]string{"EVAL", releaseScript, "1", "laravel:job", "b"}, ":0"},
		{[]string{"EVAL", releaseScript, "1", "laravel:job", "a"}, ":1"},
		{[]string{"SET", "laravel:job", "b", "EX", "3600", "NX"}, "+OK"},
		{[]string{"FLUSHDB"}, "-ERR"},
		{[]string{"GET", "laravel:job"}, `$"b"`},
		{[]string{"DEL", "laravel:job"}, ":1"},
	},
	"like ShedLock": {
		{[]string{"SET", "job-lock:default:a", "ADDED:2026-01-01T00:00:00Z@one", "NX", "PX", "3600000"}, "+OK"},
		{[]string{"SET", "job-lock:default:a", "ADDED:2026-01-01T00:00:01Z@two", "NX", "PX", "3600000"}, "$-1"},
		{[]string{"SET", "job-lock:default:a", "ADDED:2026-01-01T00:00:02Z@one", "XX", "PX", "7200000"}, "+OK"},
		{[]string{"DEL", "job-lock:default:a"}, ":1"},
		{[]string{"SET", "job-lock:default:a", "ADDED:2026-01-01T00:00:03Z@one", "XX", "PX", "7200000"}, "$-1"},
	},
}
