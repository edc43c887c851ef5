package loopback

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

const helperEnv = "SEMA_TEST_LOOPBACK"

func TestMain(m *testing.M) {
	if os.Getenv(helperEnv) != "" {
		fmt.Println(strings.Join(drawAddrs(), "\n"))
		_, _ = os.Stdin.Read(make([]byte, 1)) // until the test has drawn its addresses, too
		return
	}
	os.Exit(m.Run())
}

// drawAddrs draws more addresses than one block of ports has.
func drawAddrs() (addrs []string) {
	for range 2 * blockPorts {
		addrs = append(addrs, FreeAddr())
	}
	return addrs
}

func TestProcessesGetDifferentPorts(t *testing.T) {
	testutil.Slow(t)
	drawn := map[string]bool{}
	note := func(addrs []string) {
		for _, addr := range addrs {
			if drawn[addr] {
				t.Errorf("%s was given out twice", addr)
			}
			drawn[addr] = true
		}
	}
	for range 3 {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), helperEnv+"=1")
		stdin, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		addrs := make([]string, 2*blockPorts)
		for i := range addrs {
			if _, err := fmt.Fscanln(stdout, &addrs[i]); err != nil {
				t.Fatal(err)
			}
		}
		note(addrs)
		defer func() {
			_ = stdin.Close()
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
		}()
	}
	note(drawAddrs())
	for addr := range drawn {
		lis, err := net.Listen("tcp", addr)
		if err != nil {
			t.Error(err)
			continue
		}
		_ = lis.Close()
	}
}

func TestFindFreeSkipsPortsInUse(t *testing.T) {
	port := 0
	nextPort := func() int {
		port++
		return port
	}
	want := at(maxTries)
	got, err := findFree(nextPort, func(addr string) error {
		if addr != want {
			return syscall.EADDRINUSE
		}
		return nil
	})
	if got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestFindFreeReturnsPersistentError(t *testing.T) {
	for _, cause := range []error{syscall.EADDRNOTAVAIL, syscall.EACCES, syscall.EMFILE, syscall.EADDRINUSE} {
		tries := 0
		_, err := findFree(nextKeptPort, func(string) error {
			tries++
			if tries > maxTries {
				t.Fatalf("%v: the search continues after %d tries", cause, maxTries)
			}
			return cause
		})
		if !errors.Is(err, cause) {
			t.Errorf("got %v, want %v", err, cause)
		}
	}
}

// An interrupt must not be reported as a problem with the network.
func TestCheckReturnsCauseOfCancellation(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	if err := Check(ctx); err != nil {
		t.Errorf("before the cancellation: %v", err)
	}
	cause := errors.New("interrupted")
	cancel(cause)
	if err := Check(ctx); !errors.Is(err, cause) {
		t.Errorf("got %v, want %v", err, cause)
	}
}

func TestKeptAndFreeAddrsAreDisjoint(t *testing.T) {
	for _, addr := range append(drawAddrs(), at(lowest+blocks*blockPorts-1)) {
		if addr >= at(lowestKept) {
			t.Errorf("FreeAddr may give out %s", addr)
		}
	}
	drawn := map[string]bool{}
	for range 3 {
		addr, err := PickKept()
		if err != nil {
			t.Fatal(err)
		}
		if addr < at(lowestKept) || addr >= at(lowestKept+keptPorts) || drawn[addr] {
			t.Errorf("%s after %v", addr, drawn)
		}
		drawn[addr] = true
	}
}
