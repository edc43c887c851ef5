package waiters

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

type ignoreAnswer struct{}

func (ignoreAnswer) Answered() {}

// The decision is made when the grant is sent, so it does not depend on the periodic check.
func TestGrantIsWithheldFromSilentForwarder(t *testing.T) {
	// Each path registers a call, lets time pass, grants the lock and returns the call's error.
	grant := &fsm.Grant{Attempt: someAttempt, Info: sema.Info{Name: "a", Token: 9, Status: sema.Acquired}}
	paths := map[string]func(ws *Registry, call *Call, age time.Duration) error{
		"queued without a goroutine": func(ws *Registry, call *Call, age time.Duration) error {
			call.blocking = false
			ws.AcquireDecided(call, &fsm.Result{Ticket: 7}, nil, nil)
			time.Sleep(age)
			ws.Granted(grant)
			return call.started.Err
		},
		"queued with a goroutine": func(ws *Registry, call *Call, age time.Duration) error {
			ws.AcquireDecided(call, &fsm.Result{Ticket: 7}, nil, nil)
			time.Sleep(age)
			ws.Granted(grant)
			return errors.Join(call.started.Err, ws.Finish(call))
		},
		"granted without queuing": func(ws *Registry, call *Call, age time.Duration) error {
			time.Sleep(age)
			ws.AcquireDecided(call, &fsm.Result{Info: grant.Info}, nil, nil)
			return ws.Finish(call)
		},
	}
	for _, tc := range []struct {
		name, forwarder string
		age             time.Duration
		withheld        bool
	}{
		{"silent forwarder", "silent", 2 * time.Second, true},
		{"call just arrived", "silent", time.Millisecond, false},
		{"responsive forwarder", "responsive", 2 * time.Second, false},
		{"not forwarded", "", 2 * time.Second, false},
	} {
		for path, run := range paths {
			t.Run(tc.name+"/"+path, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ws := New(Config{Linger: time.Second, ElectionTimeout: time.Second, Silence: func(id string) time.Duration {
						if id == "responsive" {
							return 0
						}
						return time.Hour
					}})
					log := new(proposals)
					call := addCall(t, ws, tc.forwarder)
					if err := run(ws, call, tc.age); errors.Is(err, sema.ErrOutcomeUnknown) != tc.withheld {
						t.Errorf("got error %v, want withheld = %v", err, tc.withheld)
					}
					ws.DisconnectSilent()
					ws.UndoDeparted(soon(), log.propose)
					if revoked := len(log.commands) == 1 && log.commands[0].Token == grant.Info.Token; revoked != tc.withheld {
						t.Errorf("proposed %+v, want revoked = %v", log.commands, tc.withheld)
					}
					if len(ws.forwarders.calls) != 0 {
						t.Errorf("calls are still counted: %v", ws.forwarders.calls)
					}
				})
			})
		}
	}
}
