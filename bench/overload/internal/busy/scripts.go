//go:build linux

package busy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
)

// Language is a language of holders. Its program is found relative to the bench directory.
type Language string

// The languages of holders other than Go.
const (
	Python     Language = "Python"
	TypeScript Language = "TypeScript"
)

// scriptReadyLine is what a script prints once it holds its locks.
const scriptReadyLine = "the holders are ready"

// Requirement describes what the holders of a language need.
func (l Language) Requirement() string {
	if l == Python {
		return "Python 3.15 or later, as python3 or in SEMA_PYTHON"
	}
	return "Node.js and `npm run build` in the typescript directory"
}

// Version returns the version of the interpreter. It fails if the client library cannot be loaded.
func (l Language) Version(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	return proc.Run(ctx, l.script("--version"))
}

func (l Language) script(args ...string) proc.Spec {
	if l == Python {
		return proc.Spec{
			Path: cmp.Or(os.Getenv("SEMA_PYTHON"), "python3"),
			Args: append([]string{"../python/bench/holders.py"}, args...),
			Env:  []string{"PYTHONPATH=../python"},
		}
	}
	return proc.Spec{Path: "node", Args: append([]string{"../typescript/bench/holders.js"}, args...)}
}

// Script is a process in another language whose one client holds and renews several locks.
type Script struct {
	*proc.Process
	Language Language
	stdin    *os.File // closing it starts the check
}

// StartScript returns once a script holds n locks at a Sema cluster. The caller must call Stop.
func StartScript(ctx context.Context, language Language, target Target, n int, ttl time.Duration) (*Script, error) {
	scheme := "http://"
	var files []string
	if target.TLS != nil {
		scheme = "https://"
		files = []string{target.TLS.CA, target.TLS.Cert, target.TLS.Key}
	}
	endpoints := scheme + strings.Join(target.Endpoints, ","+scheme)
	spec := language.script(append([]string{endpoints, fmt.Sprint(n), fmt.Sprint(ttl.Seconds())}, files...)...)
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close()
	spec.Stdin = read
	spec.Ready = scriptReadyLine
	p, err := proc.Start(spec)
	if err != nil {
		return nil, errors.Join(err, write.Close())
	}
	s := &Script{Process: p, Language: language, stdin: write}
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	if err := p.WaitReady(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start the %s holders: %w", language, err), s.Stop())
	}
	return s, nil
}

// Check is like [Holders.Check], but the process exits afterwards.
func (s *Script) Check(ctx context.Context) (Losses, error) {
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	if err := s.stdin.Close(); err != nil {
		return Losses{}, err
	}
	select {
	case <-s.Ended():
	case <-ctx.Done():
		return Losses{}, fmt.Errorf("check the %s holders: %w", s.Language, ctx.Err())
	}
	for line := range strings.Lines(s.Output()) { // the client's warnings can precede or follow the result
		var losses Losses
		if json.Unmarshal([]byte(line), &losses) == nil {
			return losses, nil
		}
	}
	return Losses{}, fmt.Errorf("the %s holders printed no result: %w", s.Language, s.Err())
}

// Stop kills the process.
func (s *Script) Stop() error {
	err := s.Kill()
	_ = s.stdin.Close() // Check may have closed it
	return err
}
