package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/internal/lib/text/shellquote"
)

// pool holds the members given with --one-of. It is nil for an ordinary lock.
type pool []string

func (p *pool) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar((*[]string)(p), "one-of", nil, "acquire any one `MEMBER` of a pool, with NAME as its queue; repeatable")
}

// busyPrefix returns the text that precedes a description of holder, if that stands for the whole pool.
func (p pool) busyPrefix(holder sema.Info) string {
	if slices.Contains(p, holder.Name) {
		return "all members are busy: "
	}
	return ""
}

// check is like [holds.check]. A request for a pool deadlocks if the enclosing locks block its queue or every member.
func (p pool) check(ctx context.Context, c *client.Client, h holds, name string, terms sema.Terms, waits bool) (err error) {
	if p == nil {
		return h.check(ctx, c, name, terms, waits)
	}
	for _, member := range p {
		if err = h.checkName(ctx, c, member, terms, waits); err == nil {
			return h.checkName(ctx, c, name, sema.Terms{}, waits)
		}
	}
	return err
}

// releaseCommand returns the shell command that releases a member, with the connection settings of cmd.
func releaseCommand(cmd *cobra.Command, member sema.Info) string {
	flags := fmt.Sprintf("--token %d", member.Token)
	var connection cobra.Command
	new(connect.Flags).AddEndpoints(&connection)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if connection.Flag(f.Name) != nil {
			flags += " --" + f.Name + "=" + shellquote.Quote(f.Value.String())
		}
	})
	if strings.HasPrefix(member.Name, "-") {
		return "semanode release " + flags + " -- " + shellquote.Quote(member.Name)
	}
	return "semanode release " + shellquote.Quote(member.Name) + " " + flags
}

// poolService makes acquire request a member of a pool. The member is renewed only until the client is closed.
type poolService struct {
	sema.Service
	client  *client.Client
	members pool
	opts    client.LockOptions
	member  *client.Lock
}

func (s *poolService) Acquire(ctx context.Context, queue, _ string, _ time.Duration) (_ sema.Info, err error) {
	if s.member, err = s.client.TryLockOneOf(ctx, queue, s.members, s.opts); err == nil {
		return s.member.Info(), nil
	} else if held, ok := errors.AsType[*sema.HeldError](err); ok && held.Cause == nil {
		return held.Info, nil
	}
	return sema.Info{}, err
}

func (s *poolService) AcquireWait(ctx context.Context, queue, _ string, _ time.Duration, notify func(sema.Place)) (_ sema.Info, err error) {
	s.opts.Notify = notify
	if s.member, err = s.client.LockOneOf(ctx, queue, s.members, s.opts); err != nil {
		return sema.Info{}, err
	}
	return s.member.Info(), nil
}

func (s *poolService) Undo(ctx context.Context, _ string) error { return s.member.Undo(ctx) }
