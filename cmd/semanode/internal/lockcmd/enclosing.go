package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport"
)

// errSelfDeadlock is the error of a command that would wait for a semaphore under which it runs itself:
// that is released only when the command has ended.
var errSelfDeadlock = errors.New("waiting would deadlock")

// holdsEnv is the variable in which lock tells a command all holds that it runs under, the outermost
// first. SEMA_NAME, SEMA_TOKEN and SEMA_OWNER tell the innermost only.
const holdsEnv = "SEMA_HOLDS"

// enclosingHold is a hold that this process runs under. It has the name and the owner, too, because
// a token is unique only within its cluster.
type enclosingHold struct {
	name  string
	token uint64
	owner string
}

type holds []enclosingHold

// enclosingHolds reads the holds that this process runs under from its environment. It skips what
// does not look like one: another program may use the same variables.
func enclosingHolds(env func(string) string) (all holds) {
	for entry := range strings.FieldsSeq(env(holdsEnv)) {
		parts := strings.Split(entry, "/")
		if len(parts) != 3 {
			continue
		}
		name, errName := url.PathUnescape(parts[0])
		owner, errOwner := url.PathUnescape(parts[2])
		token, err := strconv.ParseUint(parts[1], 10, 64)
		if errors.Join(errName, errOwner, err) == nil {
			all = append(all, enclosingHold{name, token, owner})
		}
	}
	if token, err := strconv.ParseUint(env("SEMA_TOKEN"), 10, 64); err == nil {
		if last := (enclosingHold{env("SEMA_NAME"), token, env("SEMA_OWNER")}); !slices.Contains(all, last) {
			all = append(all, last)
		}
	}
	return all
}

// tokenOf returns the token of the innermost hold on a semaphore, or 0. If only a token is known, it may be that.
func (h holds) tokenOf(name string) uint64 {
	for _, held := range slices.Backward(h) {
		if held.name == name || held.name == "" {
			return held.token
		}
	}
	return 0
}

// variables returns what lock puts into the environment of a command that runs under mine as well.
func (h holds) variables(mine enclosingHold) []string {
	entries := []string{}
	for _, held := range append(h[:len(h):len(h)], mine) {
		entries = append(entries, fmt.Sprintf("%s/%d/%s", url.PathEscape(held.name), held.token, url.PathEscape(held.owner)))
	}
	return []string{"SEMA_NAME=" + mine.name, fmt.Sprintf("SEMA_TOKEN=%d", mine.token), "SEMA_OWNER=" + mine.owner,
		holdsEnv + "=" + strings.Join(entries, " ")}
}

// check returns an [errSelfDeadlock] if an acquire on these terms could not succeed as long as these holds stand: because
// it does not fit beside them or, if it waits in line, because somebody in front of it does not. It asks the cluster only
// if the names match. If the cluster cannot tell, check returns nil, and the wait that follows reports why.
func (h holds) check(ctx context.Context, c *client.Client, name string, terms sema.Terms, waits bool) error {
	req := transport.GetRequest{Name: name}
	if waits {
		req.Line = transport.MaxPageSize
	}
	var standing []sema.Terms
	var line []sema.Ticket
	var owner string
	for _, held := range h {
		if held.name != name {
			continue
		}
		req.Token = held.token
		now, err := c.Line(ctx, req)
		if errors.Is(err, sema.ErrDenied) { // who may not read may touch a hold of their own, as the enclosing lock does all the time
			now.Info, err = c.TouchToken(ctx, name, held.token)
			now.Info.Token, now.Info.Owner = held.token, held.owner
		}
		if err == nil && now.Info.Token == held.token && now.Info.Owner == held.owner && !now.Info.Sharing().Finished {
			standing, line, owner = append(standing, now.Info.Sharing().Terms), now.Line, held.owner
		}
	}
	switch {
	case len(standing) == 0:
		return nil
	case !fitsBeside(standing, terms):
		return fmt.Errorf("%q is held by %s in an enclosing \"semanode lock\": %w", name, owner, errSelfDeadlock)
	}
	for _, ticket := range line {
		if !fitsBeside(standing, ticket.Terms) {
			return fmt.Errorf("%q is held by %s in an enclosing \"semanode lock\", and %s is queued for its release: %w", name, owner, ticket.Owner, errSelfDeadlock)
		}
	}
	return nil
}

// fitsBeside reports whether somebody else can hold beside these, see [sema.Terms].
func fitsBeside(holds []sema.Terms, other sema.Terms) bool {
	weights, permits := 0, sema.MaxPermits*(len(holds)+1)
	for _, t := range append(holds[:len(holds):len(holds)], other) {
		weights += max(1, t.Weight)
		if !t.Shared {
			permits = min(permits, max(1, t.Permits))
		}
	}
	return weights <= permits
}
