package redisload

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// change is the effect of a log entry on a lock.
type change struct {
	action   fsm.SwapAction // also for native commands
	name     string
	owner    string
	token    uint64
	at       time.Duration // when the entry was stored
	position int           // among all changes, from 1
}

// actions has the change that each kind of write makes.
var actions = map[kind]fsm.SwapAction{
	setNX: fsm.SwapGrant, lockAll: fsm.SwapGrant, extend: fsm.SwapSetTTL, nativeRenew: fsm.SwapSetTTL,
	del: fsm.SwapEnd, unlock: fsm.SwapEnd, nativeRelease: fsm.SwapEnd,
}

// resolve returns the operations to check. The search is exponential in the number of lost replies, so resolve omits
// those operations for which the log has no matching change. That can only make the check stricter. It also adds the
// native grants that no acquire returned.
func resolve(all []op, changes map[string][]change) (ops []op) {
	for _, o := range all {
		if o.group >= privateGroup {
			continue
		}
		if o.answered() {
			ops = append(ops, o)
		}
		if o.kind == nativeAcquire { // it can have several grants, because a client acquires again if the leader undoes one
			for _, c := range changes[o.value] {
				if c.action == fsm.SwapGrant && c.token != o.token {
					unseen := o
					unseen.kind = unseenGrant
					unseen.token = c.token
					unseen.reply = replyUnknown
					unseen.start = c.at
					ops = append(ops, unseen)
				}
			}
		}
		if action := actions[o.kind]; action != fsm.SwapCheck && o.reply == replyUnknown {
			candidates := changes[o.value]
			if o.kind == del {
				candidates = changes[keyName(o.group, o.keys[0])]
			}
			if slices.ContainsFunc(candidates, func(c change) bool { return c.action == action && c.at >= o.start }) {
				ops = append(ops, o)
			}
		}
	}
	return ops
}

// changesOf replays a log, and returns its changes both by name and by owner. It omits expiries.
func changesOf(log oracle.Journal) (map[string][]change, error) {
	changes := map[string][]change{}
	locks := map[uint64]change{}
	machine := fsm.New()
	position := 0
	for _, e := range log {
		data, err := fsm.AppendBatch(nil, e.Batch)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		results, ok := machine.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data}).([]fsm.Result)
		if !ok {
			return nil, fmt.Errorf("entry %d: %w", e.Index, machine.Err())
		}
		add := func(action fsm.SwapAction, token uint64) {
			if c, ok := locks[token]; ok {
				position++
				c.action = action
				c.at = e.At
				c.position = position
				changes[c.name], changes[c.owner] = append(changes[c.name], c), append(changes[c.owner], c)
			}
		}
		grant := func(info sema.Info) {
			locks[info.Token] = change{name: info.Name, owner: info.Owner, token: info.Token}
			add(fsm.SwapGrant, info.Token)
		}
		for i, r := range results {
			switch c := e.Batch.Commands[i]; {
			case r.New:
				grant(r.Info)
			case c.Kind == fsm.Touch:
				add(fsm.SwapSetTTL, c.Token)
			case c.Kind == fsm.Release:
				add(fsm.SwapEnd, r.Ended)
			case r.Swap != nil && r.Swap.Applied && !r.Swap.Repeated:
				for j, step := range c.Swap.Steps {
					if step.Action == fsm.SwapGrant {
						grant(sema.Info{Name: step.Name, Owner: step.Owner, Token: r.Swap.Keys[j].Token})
					} else if step.Action != fsm.SwapCheck {
						add(step.Action, step.Token)
					}
				}
			}
			for _, f := range append([]fsm.Effect{{Granted: r.Granted}}, r.More.All()...) {
				if f.Granted != nil {
					grant(f.Granted.Info)
				}
			}
		}
	}
	return changes, nil
}
