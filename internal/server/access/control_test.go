package access_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// rulesFor returns a file that allows an identity to read names with this prefix.
func rulesFor(prefix string) string {
	return `
identities: [{name: a, tokens: ["` + hash(1) + `"], limits: {requests-per-second: 10, burst: 3}}]
rules: [{who: [a], names: ["` + prefix + `"], rights: [read]}]
`
}

// log records what is logged.
type log struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// take returns the lines since its last call.
func (l *log) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := strings.TrimSpace(l.buf.String())
	l.buf.Reset()
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}

// settleTime is how long a file must stay unchanged in these tests before it is read.
const settleTime = time.Millisecond

func open(t *testing.T, file string, every time.Duration) (*access.Control, *log) {
	t.Helper()
	l := new(log)
	c, err := access.Open(access.Config{File: file, Every: every, Settle: settleTime, Logger: hclog.New(&hclog.LoggerOptions{Output: l})})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, l
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func reads(c *access.Control, name string) bool {
	return c.Policy().ByName("a").May(access.Read, name) == nil
}

// A changed file replaces the rules. An invalid one is logged once.
func TestReload(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, rulesFor("x"))
	c, log := open(t, file, time.Hour)
	changes := 0
	stop := c.OnChange(func() { changes++ })
	expect := func(step, name string, lines, wantChanges int, wantErr bool) {
		t.Helper()
		if err := c.Reload(); (err != nil) != wantErr {
			t.Errorf("%s: %v", step, err)
		}
		if c.Rejected() != wantErr {
			t.Errorf("%s: Rejected is %v", step, c.Rejected())
		}
		if got := log.take(); len(got) != lines {
			t.Errorf("%s: logged %q, want %d lines", step, got, lines)
		}
		if !reads(c, name) || changes != wantChanges {
			t.Errorf("%s: %s may be read: %v, %d changes, want %d", step, name, reads(c, name), changes, wantChanges)
		}
	}
	expect("the same", "x", 0, 0, false)
	write(t, file, rulesFor("y"))
	expect("another", "y", 1, 1, false)
	write(t, file, "rules: nonsense")
	expect("a bad one", "y", 1, 1, true)
	expect("the bad one again", "y", 0, 1, true)
	write(t, file, rulesFor("z"))
	expect("corrected", "z", 1, 2, false)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	expect("gone", "z", 1, 2, true)
	expect("still missing", "z", 0, 2, true)
	write(t, file, strings.Repeat("#", access.MaxFileBytes)+"\n")
	expect("too large", "z", 1, 2, true)
	write(t, file, rulesFor("z"))
	expect("back", "z", 1, 3, false)
	stop()
	write(t, file, rulesFor("x"))
	expect("after the callback is removed", "x", 1, 3, false)
}

func TestWildcardIsLoggedOncePerLoad(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, rulesFor("x/*"))
	c, log := open(t, file, time.Hour)
	write(t, file, rulesFor("y/*"))
	if err := errors.Join(c.Reload(), c.Reload()); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(log.take(), "\n")
	if strings.Count(text, "x/*") != 1 || strings.Count(text, "y/*") != 1 {
		t.Errorf("want one warning for each prefix, got:\n%s", text)
	}
}

// The file is replaced by changing a link to its directory, as Kubernetes does.
func TestReloadFollowsSymlink(t *testing.T) {
	dir := t.TempDir()
	for _, prefix := range []string{"x", "y"} {
		if err := os.Mkdir(filepath.Join(dir, prefix), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(dir, prefix, "access.yaml"), rulesFor(prefix))
	}
	link := func(to string) {
		if err := errors.Join(os.Symlink(to, filepath.Join(dir, "new")), os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "now"))); err != nil {
			t.Fatal(err)
		}
	}
	link("x")
	c, _ := open(t, filepath.Join(dir, "now", "access.yaml"), time.Hour)
	link("y")
	if err := c.Reload(); err != nil || !reads(c, "y") || reads(c, "x") {
		t.Errorf("the rules did not follow the changed link: %v", err)
	}
}

func TestReloadAfterChdir(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	write(t, "access.yaml", rulesFor("x"))
	c, _ := open(t, "access.yaml", time.Hour)
	t.Chdir(t.TempDir())
	write(t, "access.yaml", rulesFor("z"))
	write(t, filepath.Join(dir, "access.yaml"), rulesFor("y"))
	if err := c.Reload(); err != nil || !reads(c, "y") {
		t.Errorf("the rules did not follow the original file: %v", err)
	}
}

func TestChangedFileIsReloadedAutomatically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, rulesFor("x"))
		c, _ := open(t, file, 0)
		write(t, file, rulesFor("y"))
		time.Sleep(access.DefaultEvery + settleTime) // of virtual time
		synctest.Wait()
		if !reads(c, "y") {
			t.Error("the changed file was not reloaded")
		}
	})
}

func TestOpenRejectsInvalidFile(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "bad"), "rules: [")
	for _, file := range []string{filepath.Join(dir, "none"), filepath.Join(dir, "bad"), dir} {
		if c, err := access.Open(access.Config{File: file, Settle: settleTime}); err == nil {
			c.Close()
			t.Errorf("%s was opened", file)
		}
	}
}

// An identity may use its burst immediately, and is then limited to its rate. An expensive request is
// accepted, but delays later ones.
func TestSpend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, rulesFor("x")) // 10 per second, with a burst of 3
		c, _ := open(t, file, time.Hour)
		id := c.Policy().ByName("a")
		spend := func(want, cost int) {
			t.Helper()
			got := 0
			var err error
			for err == nil && got < 1000 {
				if _, err = c.Spend(id, cost); err == nil {
					got++
				}
			}
			if limit, ok := errors.AsType[*sema.LimitError](err); got != want || !ok || limit.RetryAfter <= 0 || limit.Most != 10 {
				t.Errorf("%d calls, want %d: %v", got, want, err)
			}
		}
		spend(3, 1)
		time.Sleep(100 * time.Millisecond)
		spend(1, 1)
		time.Sleep(time.Hour)
		spend(3, 1)
		time.Sleep(300 * time.Millisecond)
		spend(1, 103) // overdraws the bucket by 100
		time.Sleep(10 * time.Second)
		spend(0, 1)
		time.Sleep(100 * time.Millisecond)
		spend(1, 1)
	})
}

// Rejections are paced at the identity's rate, however many requests it sends.
func TestRejectionsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, rulesFor("x")) // 10 per second, with a burst of 3
		c, _ := open(t, file, time.Hour)
		id := c.Policy().ByName("a")
		for range 3 {
			if pause, err := c.Spend(id, 1); pause != 0 || err != nil {
				t.Fatalf("within the rate: %v, %v", pause, err)
			}
		}
		for i := range 100 {
			want := min(time.Duration(i+1)*100*time.Millisecond, time.Second)
			if pause, err := c.Spend(id, 1); pause != want || err == nil {
				t.Fatalf("rejection %d: got a pause of %v (%v), want %v", i, pause, err, want)
			}
		}
		time.Sleep(time.Hour)
		for range 3 {
			if pause, err := c.Spend(id, 1); pause != 0 || err != nil {
				t.Fatalf("later: %v, %v", pause, err)
			}
		}
		if pause, _ := c.Spend(id, 1); pause != 100*time.Millisecond {
			t.Errorf("the first rejection after an idle period waits %v, want 100ms", pause)
		}
	})
}

// One denial per minute is logged for each caller, and about 256 in total, however many callers there
// are.
func TestDenialLogIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, rulesFor("x"))
		c, log := open(t, file, time.Second)
		log.take()
		for port := range 1000 {
			c.Denied("a", fmt.Sprintf("10.0.0.1:%d", port), "Get", sema.ErrDenied)
		}
		if lines := log.take(); len(lines) != 1 {
			t.Errorf("got %d lines for one caller, want 1: %q", len(lines), lines)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], "suppressed=999") || !strings.Contains(lines[0], "audit") {
			t.Errorf("afterwards: %q", lines)
		}
		for host := range 10_000 {
			c.Denied("", fmt.Sprintf("10.0.%d.%d:1", host/250, host%250), "Get", sema.ErrUnauthenticated)
		}
		if lines := log.take(); len(lines) < 200 || len(lines) > 257 {
			t.Errorf("got %d lines for 10,000 callers, want 200 to 257", len(lines))
		}
	})
}

// A file that is still being written is ignored, even if its first part is valid and allows more.
func TestPartlyWrittenFileIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		whole := `identities: [{name: a, tokens: ["` + hash(1) + `"]}]
rules:
  - {who: [a], names: [""], rights: [read]}
limits: {requests-per-second: 7}
`
		half := whole[:strings.Index(whole, "limits")]
		slowly := func(begin time.Duration, whole string) { // takes longer than one settle period
			time.AfterFunc(begin+50*time.Millisecond, func() { write(t, file, half+"#\n") })
			time.AfterFunc(begin+150*time.Millisecond, func() { write(t, file, whole) })
		}
		write(t, file, half)
		slowly(0, whole)
		c, err := access.Open(access.Config{File: file})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		limit := func() uint32 { return c.Policy().ByName("a").Limits().Requests }
		if limit() != 7 {
			t.Errorf("Open loaded a partial file: got limit %d, want 7", limit())
		}
		write(t, file, half)
		slowly(access.DefaultEvery, strings.Replace(whole, "7}", "8}", 1))
		defer c.OnChange(func() {
			if limit() != 8 {
				t.Errorf("a partial file took effect: got limit %d, want 8", limit())
			}
		})()
		time.Sleep(2*access.DefaultEvery + time.Second) // of virtual time
		synctest.Wait()
		if limit() != 8 {
			t.Errorf("the complete file did not take effect: got limit %d, want 8", limit())
		}
	})
}

// Some editors omit the final newline, so such a file is accepted, but not while its last line may
// still be incomplete.
func TestFileWithoutFinalNewline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		whole := `identities: [{name: a, tokens: ["` + hash(1) + `"]}]
rules:
  - who: [a]
    rights: [read]
    names:
      - job/nightly`
		write(t, file, whole)
		c, err := access.Open(access.Config{File: file, Every: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if !reads(c, "job/nightly") || reads(c, "job/") {
			t.Fatal("the last line was not parsed as written")
		}
		at := strings.Index(whole, "nightly")
		write(t, file, whole[:at]) // the part that was written so far
		time.AfterFunc(time.Second, func() { write(t, file, whole+"\n# more\n") })
		if err := c.Reload(); err != nil {
			t.Error(err)
		}
		if reads(c, "job/") {
			t.Error("a partial line took effect")
		}
	})
}

// A file is not read while a process has it open for writing, however long that takes.
func TestReloadWaitsForOpenWriter(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can detect an open writer")
	}
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		whole := rulesFor("x") + "limits: {holds: 3}\n"
		write(t, file, whole)
		c, err := access.Open(access.Config{File: file, Every: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, half := range []string{strings.Replace(rulesFor("y"), "\nrules", "\n#\nrules", 1), strings.TrimSpace(rulesFor("z"))} {
			f, err := os.Create(file)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteString(half); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(7*time.Second, func() {
				_, err := f.WriteString("\nlimits: {holds: 3}\n")
				if err := errors.Join(err, f.Close()); err != nil {
					t.Error(err)
				}
			})
			if err := c.Reload(); err != nil {
				t.Fatal(err)
			}
			if got := c.Policy().ByName("a").Limits().Holds; got != 3 {
				t.Errorf("a partial file took effect: got limit %d, want 3", got)
			}
		}
	})
}

// Renewals and releases are never rejected. Other requests are rejected until the debt, at most ten
// seconds' worth, is repaid. Charges beyond that debt are delayed.
func TestCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, rulesFor("x")) // 10 per second, with a burst of 3
		c, _ := open(t, file, time.Hour)
		id := c.Policy().ByName("a")
		for i := range 103 { // the burst, and ten seconds at the rate
			if pause := c.Charge(id, 1); pause != 0 {
				t.Fatalf("charge %d waits for %v", i, pause)
			}
		}
		for range 100 {
			if pause := c.Charge(id, 1); pause <= 0 || pause > time.Second {
				t.Fatalf("a charge beyond the bound waits for %v", pause)
			}
		}
		time.Sleep(10 * time.Second)
		if _, err := c.Spend(id, 1); !errors.Is(err, sema.ErrLimit) {
			t.Errorf("before the debt is repaid: got %v, want ErrLimit", err)
		}
		time.Sleep(time.Second)
		if _, err := c.Spend(id, 1); err != nil {
			t.Errorf("after the debt is repaid: %v", err)
		}
	})
}

func TestDenialsAreLoggedPerPermission(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, rulesFor("x"))
	c, log := open(t, file, time.Hour)
	for range 3 {
		for _, right := range []access.Right{access.Read, access.Force} {
			c.Denied("a", "10.0.0.1:1", "m", c.Policy().ByName("a").May(right, "y"))
		}
	}
	if lines := log.take(); len(lines) != 2 {
		t.Errorf("logged %q, want one line per permission", lines)
	}
}

// The audit log may have its own logger with its own level.
func TestAuditLogger(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, rulesFor("x"))
	own := new(log)
	c, err := access.Open(access.Config{File: file, Every: time.Hour, Settle: settleTime, Logger: hclog.New(&hclog.LoggerOptions{Output: own, Level: hclog.Error}),
		AuditLogger: hclog.New(&hclog.LoggerOptions{Output: own})})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Audit("lock force-released", "a", "10.0.0.1:1", nil)
	if got := own.take(); len(got) != 1 || !strings.Contains(got[0], "lock force-released") {
		t.Errorf("logged %q", got)
	}
}

func TestReloadWarnsOfRenamedIdentity(t *testing.T) {
	file := filepath.Join(t.TempDir(), "access.yaml")
	rules := func(name string) string {
		return "identities: [{name: " + name + ", certificate: {cn: [a]}}]\nrules: [{who: ['*'], names: [x], rights: [read]}]\n"
	}
	write(t, file, rules("billing"))
	c, log := open(t, file, time.Hour)
	write(t, file, rules("payments"))
	if err := c.Reload(); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(log.take(), "\n"); !strings.Contains(got, "renamed") || !strings.Contains(got, "billing") {
		t.Errorf("logged %q, want a warning about billing", got)
	}
}
