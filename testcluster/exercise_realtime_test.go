package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// httpStore starts a server, and returns a section that writes to it under the section's context.
func httpStore(t *testing.T, fenced bool) testcluster.Section {
	var store fence.Memory
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, err := strconv.ParseUint(r.URL.RawQuery, 10, 64)
		if err == nil && fenced {
			err = store.Advance(r.Context(), "store", token)
		}
		if err != nil {
			w.WriteHeader(http.StatusConflict)
		}
	}))
	t.Cleanup(server.Close)
	return func(ctx context.Context, lock *testcluster.Held) error {
		return lock.Do("write", func() error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprintf("%s?%d", server.URL, lock.Token()), nil)
			if err != nil {
				return err
			}
			resp, err := server.Client().Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return nil
		})
	}
}

// examineBriefly returns the report of the first conclusive run. A slow machine needs longer runs and TTLs.
func examineBriefly(t *testing.T, terms sema.Terms, newSection func() testcluster.Section) testcluster.ExerciseReport {
	opts := testcluster.ExerciseOptions{RealTime: true, Terms: terms, Timeout: 150 * time.Millisecond, Duration: 2 * time.Second,
		Faults: []testcluster.Fault{}, Options: testcluster.Options{Nodes: 1, ElectionTimeout: 100 * time.Millisecond}}
	for {
		report := testcluster.Examine(t, opts, newSection())
		if len(report.Trouble) == 0 || !strings.HasPrefix(report.Trouble[0].Error(), "inconclusive") || opts.Duration > time.Minute {
			return report
		}
		opts.Duration = 2 * opts.Duration
		opts.Timeout = opts.Timeout * 3 / 2
	}
}

// concurrently runs subtests that mostly wait, without the limit that -parallel sets.
func concurrently(t *testing.T, tests map[string]func(*testing.T)) {
	var wg sync.WaitGroup
	for name, test := range tests {
		wg.Go(func() { t.Run(name, test) })
	}
	wg.Wait()
}

func wantMistakes(t *testing.T, report testcluster.ExerciseReport, want ...string) {
	t.Helper()
	var kinds []string
	for _, m := range report.Mistakes {
		kinds = append(kinds, m.Kind)
	}
	if len(report.Trouble) > 0 || !slices.Equal(kinds, want) {
		t.Errorf("want mistakes %q, got %v", want, report)
	}
}

func TestRealTimeExercise(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	// delayed checks its context, and then sometimes stalls until the lock is lost, as on an overloaded machine.
	delayed := func() testcluster.Section {
		var store fence.Memory
		return func(ctx context.Context, lock *testcluster.Held) error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if lock.Token()%5 == 0 {
				<-ctx.Done()
				ignoreContext(120 * time.Millisecond)
			}
			return lock.Do("write", func() error { return store.AdvanceFence(context.Background(), lock.Name(), lock.Fence()) })
		}
	}
	concurrently(t, map[string]func(*testing.T){
		"finds an unfenced HTTP store": func(t *testing.T) {
			wantMistakes(t, examineBriefly(t, sema.Terms{}, func() testcluster.Section { return httpStore(t, false) }), testcluster.OldToken)
		},
		"passes a fenced HTTP store": func(t *testing.T) {
			wantMistakes(t, examineBriefly(t, sema.Terms{}, func() testcluster.Section { return httpStore(t, true) }))
		},
		"finds an unfenced subprocess": func(t *testing.T) {
			if _, err := exec.LookPath("true"); err != nil {
				t.Skip(err)
			}
			wantMistakes(t, examineBriefly(t, sema.Terms{}, func() testcluster.Section {
				return func(ctx context.Context, lock *testcluster.Held) error {
					return lock.Do("run", exec.CommandContext(ctx, "true").Run)
				}
			}), testcluster.OldToken)
		},
		"allows a delay between the check and the effect": func(t *testing.T) {
			wantMistakes(t, examineBriefly(t, sema.Terms{AtMost: 200 * time.Millisecond}, delayed))
		},
		"finds work after cancellation": func(t *testing.T) {
			report := examineBriefly(t, sema.Terms{}, func() testcluster.Section {
				return func(ctx context.Context, lock *testcluster.Held) error {
					<-ctx.Done()
					for range 2 {
						_ = lock.Do("write", func() error { return nil })
						ignoreContext(120 * time.Millisecond)
					}
					return nil
				}
			})
			if !slices.ContainsFunc(report.Mistakes, func(m testcluster.Mistake) bool { return m.Kind == testcluster.WorkAfterCancel }) {
				t.Error(report)
			}
		},
		"is inconclusive without a stale token": func(t *testing.T) {
			opts := testcluster.ExerciseOptions{RealTime: true, Workers: 1, Timeout: 100 * time.Millisecond, Duration: 2 * time.Second,
				Faults: []testcluster.Fault{}, Options: testcluster.Options{Nodes: 1}}
			if report := testcluster.Examine(t, opts, httpStore(t, false)); len(report.Trouble) == 0 {
				t.Error(report)
			}
		},
	})
}

func TestRealTimeExerciseWithDefaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	examine := func(t *testing.T, fenced bool) testcluster.ExerciseReport {
		report := testcluster.Examine(t, testcluster.ExerciseOptions{RealTime: true}, httpStore(t, fenced))
		if !report.OK() && len(report.Mistakes) == 0 && strings.HasPrefix(report.Trouble[0].Error(), "inconclusive") {
			t.Log(report) // the machine is too slow for the default TTL
			opts := testcluster.ExerciseOptions{RealTime: true, Timeout: 3 * time.Second, Duration: 2 * time.Minute}
			report = testcluster.Examine(t, opts, httpStore(t, fenced))
		}
		t.Log(report)
		return report
	}
	concurrently(t, map[string]func(*testing.T){
		"unfenced": func(t *testing.T) { wantMistakes(t, examine(t, false), testcluster.OldToken) },
		"fenced":   func(t *testing.T) { wantMistakes(t, examine(t, true)) },
		"section never returns": func(t *testing.T) {
			opts := testcluster.ExerciseOptions{RealTime: true, Duration: 15 * time.Second, Faults: []testcluster.Fault{}}
			report := testcluster.Examine(t, opts, func(context.Context, *testcluster.Held) error { <-t.Context().Done(); return nil })
			if !strings.Contains(report.String(), "a section has not returned") {
				t.Error(report)
			}
		},
	})
}

// stallEnv selects the case that a child process of TestVirtualTimeFailsOnRealIO runs.
const stallEnv = "SEMA_TEST_STALL"

func TestVirtualTimeFailsOnRealIO(t *testing.T) {
	testutil.Slow(t)
	child := func(ctx context.Context, name string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestVirtualTimeFailsOnRealIO$", "-test.timeout=3m")
		cmd.Env = append(os.Environ(), stallEnv+"="+name)
		return cmd
	}
	outside := make(chan struct{})
	cases := map[string]struct {
		cause   string
		section func() testcluster.Section
	}{
		"idle connection": {"a socket", func() testcluster.Section { return httpStore(t, true) }},
		"server in the section": {"a socket", func() testcluster.Section {
			return func(ctx context.Context, lock *testcluster.Held) error { return httpStore(t, true)(ctx, lock) }
		}},
		"background goroutine": {"a channel", func() testcluster.Section {
			return func(context.Context, *testcluster.Held) error { go func() { <-outside }(); return nil }
		}},
		"repeated subprocess": {"a subprocess", func() testcluster.Section {
			return func(ctx context.Context, _ *testcluster.Held) error { return child(ctx, "sleep").Run() }
		}},
	}
	if name := os.Getenv(stallEnv); name == "sleep" {
		ignoreContext(time.Second)
		return
	} else if name != "" {
		testcluster.Exercise(t, exerciseFor(time.Hour), cases[name].section())
		return
	}
	t.Parallel()
	tests := map[string]func(*testing.T){}
	for name, c := range cases {
		tests[name] = func(t *testing.T) {
			out, err := child(t.Context(), name).CombinedOutput()
			for _, want := range []string{"--- FAIL: TestVirtualTimeFailsOnRealIO", "waiting for " + c.cause, "ExerciseOptions.RealTime"} {
				if err == nil || !strings.Contains(string(out), want) {
					t.Fatalf("want a failure with %q, got %v:\n%s", want, err, out)
				}
			}
		}
	}
	concurrently(t, tests)
}
