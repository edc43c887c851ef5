//go:build linux

package gatewaytest

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// Two Java processes compete for locks, each through its own gateway.
func TestShedLock(t *testing.T) {
	classPath := compileShedLock(t)
	c := startCluster(t, 3)
	a := startJVM(t, classPath, c.startGateway(t))
	b := startJVM(t, classPath, c.startGateway(t))
	s := shedLock{a, b, connect(t, c.startGateway(t), 2)}
	for _, provider := range []string{"lettuce-safe", "jedis-safe", "lettuce", "jedis", "reactive"} {
		t.Run(provider, func(t *testing.T) {
			safe := strings.HasSuffix(provider, "-safe")
			a.expect(t, "use "+provider, true)
			b.expect(t, "use "+provider, true)
			t.Run("exclusion", s.testExclusion)
			t.Run("lockAtLeastFor", s.testAtLeast)
			t.Run("lockAtMostFor and late unlock", func(t *testing.T) {
				s.takeOverExpiredLock(t)
				a.expect(t, "unlock NAME", true)
				a.expect(t, "lock NAME 1h 0s", !safe) // without safeUpdate, ShedLock has deleted b's lock
			})
			if provider == "reactive" { // it cannot extend a lock
				return
			}
			t.Run("extension", s.testExtension)
			t.Run("late extension", func(t *testing.T) {
				s.takeOverExpiredLock(t)
				a.expect(t, "extend NAME 5h", !safe) // without safeUpdate, ShedLock overwrites b's lock
			})
		})
	}
	t.Run("example", func(t *testing.T) {
		const output = "writing the report"
		a.expect(t, "start-example", true)
		testutil.Until(t, "the scheduler runs the job", func() bool { return strings.Contains(a.Stderr.String(), output) })
		b.expect(t, "start-example", true)
		b.expect(t, "run-example", true)
		if runs := strings.Count(a.Stderr.String()+b.Stderr.String(), output); runs != 1 {
			t.Errorf("the job ran %d times, want once", runs)
		}
		if out, code := c.cli(t, "acquire", "job-lock:default:report"); code != 3 {
			t.Errorf("acquire of the job's lock: exit code %d, want 3: %s", code, out)
		}
	})
	t.Run("keep-alive and crash", s.testKeepAliveAndCrash)
}

// Spring Integration's RedisLockRegistry, and the manual's way to get a token with Lettuce.
func TestSpringLockRegistry(t *testing.T) {
	classPath := compileShedLock(t)
	c := startCluster(t, 1)
	a := startJVM(t, classPath, c.startGateway(t))
	b := startJVM(t, classPath, c.startGateway(t))
	observer := connect(t, c.startGateway(t), 2)
	key := "registry:" + t.Name()

	a.expect(t, "registry-lock NAME", true)
	b.expect(t, "registry-lock NAME", false)
	a.expect(t, "registry-renew NAME", true)
	value := observer.must(t, "GET", key).text
	token := observer.must(t, "SEMA.TOKEN", key, value).text
	a.expect(t, fmt.Sprintf("has-token %s %s %s", key, value, token), true)
	a.expect(t, fmt.Sprintf("has-token %s other null", key), true)

	a.expect(t, "registry-unlock NAME", true)
	b.expect(t, "registry-lock NAME", true)
	a.expect(t, "registry-lock NAME", false)
}

// shedLock holds two competitors, and a connection that reads their locks.
type shedLock struct {
	a, b     *jvm
	observer *conn
}

func (s shedLock) testExclusion(t *testing.T) {
	a := s.a
	b := s.b
	for range 10 {
		a.send(t, "lock NAME 1h 0s")
		b.send(t, "lock NAME 1h 0s")
		won := a.result(t)
		if b.result(t) == won {
			t.Fatalf("lock returned %v in both processes", won)
		}
		if won {
			a, b = b, a // the loser starts the next round
		}
		s.expectTTL(t, time.Hour)
		b.expect(t, "unlock NAME", true)
	}
}

func (s shedLock) testAtLeast(t *testing.T) {
	s.a.expect(t, "lock NAME 5h 2h", true)
	s.a.expect(t, "unlock NAME", true)
	s.b.expect(t, "lock NAME 1h 0s", false)
	s.expectTTL(t, 2*time.Hour)

	s.a.expect(t, "lock NAME-short 5h 1s", true)
	s.a.expect(t, "unlock NAME-short", true)
	s.b.await(t, "lock NAME-short 1h 0s")
}

func (s shedLock) testExtension(t *testing.T) {
	s.a.expect(t, "lock NAME 1h 0s", true)
	s.a.expect(t, "extend NAME 5h", true)
	s.expectTTL(t, 5*time.Hour)
	s.b.expect(t, "lock NAME 1h 0s", false)
	s.a.expect(t, "unlock NAME", true)
	s.b.expect(t, "lock NAME 1h 0s", true)
}

func (s shedLock) testKeepAliveAndCrash(t *testing.T) {
	s.a.expect(t, "use keep-alive", true)
	s.b.expect(t, "use lettuce-safe", true)
	s.a.expect(t, "lock NAME 30s 0s", true) // the minimum of KeepAliveLockProvider
	lowest := s.ttl(t)
	testutil.Until(t, "the lock is extended", func() bool {
		ttl := s.ttl(t)
		lowest = min(lowest, ttl)
		return ttl > lowest+5*time.Second
	})
	s.a.Stop(os.Kill)
	s.b.expect(t, "lock NAME 1h 0s", false)
	s.b.await(t, "lock NAME 1h 0s")
}

// takeOverExpiredLock leaves b with a lock that a has acquired and not unlocked.
func (s shedLock) takeOverExpiredLock(t *testing.T) {
	t.Helper()
	s.a.expect(t, "lock NAME 2s 0s", true)
	s.b.await(t, "lock NAME 1h 0s")
}

func (s shedLock) ttl(t *testing.T) time.Duration {
	t.Helper()
	ms, err := strconv.Atoi(s.observer.must(t, "PTTL", "job-lock:default:"+t.Name()).text)
	testutil.Must(t, err)
	return time.Duration(ms) * time.Millisecond
}

func (s shedLock) expectTTL(t *testing.T, want time.Duration) {
	t.Helper()
	if got := s.ttl(t); got.Round(time.Hour) != want {
		t.Fatalf("the TTL is %v, want %v", got, want)
	}
}

// tokenClass surrounds the statements of the manual that get a token.
const tokenClass = `import java.util.List;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;

class Tokens {
	static Long get(StringRedisTemplate redis, String key, String value) {
		%s
		return token;
	}
}`

// compileShedLock compiles the driver and the manual's examples, and returns the class path. It changes the job to
// use the test's gateway and to be due every second.
func compileShedLock(t *testing.T) string {
	jars := os.Getenv("SEMA_SHEDLOCK_JARS")
	if jars == "" {
		testutil.Missing(t, "SHEDLOCK", "SEMA_SHEDLOCK_JARS is not set; see .ci/steps/shedlock")
	}
	page, err := os.ReadFile("../../../docs/clients/redis.md")
	testutil.Must(t, err)
	blocks := regexp.MustCompile("(?s)```java\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 1 {
		t.Fatalf("docs/clients/redis.md has %d Java examples, want one for tokens", len(blocks))
	}
	jobs, err := os.ReadFile("programs/shedlock/Jobs.java")
	testutil.Must(t, err)
	example := string(jobs)
	for from, to := range map[string]string{"6390": `Integer.getInteger("port")`, "0 0 * * * *": "* * * * * *"} {
		if !strings.Contains(example, from) {
			t.Fatalf("Jobs.java does not contain %q", from)
		}
		example = strings.ReplaceAll(example, from, to)
	}
	dir := t.TempDir()
	source := filepath.Join(dir, "Jobs.java")
	classPath := dir + ":" + jars + "/*"
	testutil.Must(t, os.WriteFile(source, []byte(example), 0o600))
	tokens := filepath.Join(dir, "Tokens.java")
	testutil.Must(t, os.WriteFile(tokens, []byte(fmt.Sprintf(tokenClass, blocks[0][1])), 0o600))
	if out, code := run(t, "javac", "-Xlint:all", "-Werror", "-cp", classPath, "-d", dir, source, tokens, "programs/shedlock/Driver.java"); code != 0 {
		t.Fatalf("javac: exit code %d:\n%s", code, out)
	}
	return classPath
}

// jvm is a process of programs/shedlock/Driver.java.
type jvm struct {
	*testutil.Process
	input io.Writer
	sent  int
}

func startJVM(t *testing.T, classPath, gateway string) *jvm {
	_, port, err := net.SplitHostPort(gateway)
	testutil.Must(t, err)
	cmd := command(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "-Dport="+port, "Driver")
	input, err := cmd.StdinPipe()
	testutil.Must(t, err)
	return &jvm{Process: testutil.Start(t, cmd), input: input}
}

// send starts a command, in which NAME stands for the name of the test.
func (j *jvm) send(t *testing.T, command string) {
	t.Helper()
	j.sent++
	_, err := fmt.Fprintln(j.input, strings.ReplaceAll(command, "NAME", t.Name()))
	testutil.Must(t, err)
}

var resultLine = regexp.MustCompile(`result: (.*)\n`)

// result waits for the result of the latest command. An exception fails the test.
func (j *jvm) result(t *testing.T) bool {
	t.Helper()
	var results [][]string
	testutil.Until(t, "Java prints a result", func() bool {
		if !j.Running() {
			t.Fatal("Java has exited")
		}
		results = resultLine.FindAllStringSubmatch(j.Stderr.String(), -1)
		return len(results) == j.sent
	})
	ok, err := strconv.ParseBool(results[j.sent-1][1])
	testutil.Must(t, err)
	return ok
}

func (j *jvm) expect(t *testing.T, command string, want bool) {
	t.Helper()
	j.send(t, command)
	if got := j.result(t); got != want {
		t.Fatalf("%s = %v, want %v", command, got, want)
	}
}

// await repeats a command until it succeeds.
func (j *jvm) await(t *testing.T, command string) {
	t.Helper()
	testutil.Until(t, command+" succeeds", func() bool {
		j.send(t, command)
		return j.result(t)
	})
}
