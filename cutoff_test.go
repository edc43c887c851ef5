package sema_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
)

func TestCutoffErrorMatches(t *testing.T) {
	for reason, name := range map[sema.CutoffReason]string{sema.MaxHoldTime: "maximum", sema.Revoked: "revoked", 9: "CutoffReason(9)"} {
		err := &sema.CutoffError{Reason: reason}
		for target, want := range map[error]bool{
			sema.ErrNotHeld: true, sema.ErrLost: true, sema.ErrRevoked: true, sema.ErrMaxHoldTime: reason == sema.MaxHoldTime,
			sema.ErrOutcomeUnknown: false,
		} {
			if errors.Is(err, target) != want {
				t.Errorf("errors.Is(%v, %v) = %v", err, target, !want)
			}
		}
		if reason.String() != name {
			t.Errorf("got %q, want %q", reason, name)
		}
	}
	if none := sema.CutoffReason(0); none.Err() != nil || none.String() != "none" {
		t.Errorf("the zero reason is %v with error %v", none, none.Err())
	}
}

func TestInfoDetailsAreIndependent(t *testing.T) {
	cutoff := sema.Cutoff{Reason: sema.Revoked, In: time.Second}
	sharing := sema.Sharing{Holders: 2}
	var info sema.Info
	if info.SetCutoff(cutoff); info.HasTerms() || !info.HasDetails() {
		t.Error("a cutoff must count as a detail, but not as a lock option")
	}
	info.SetSharing(sharing)
	info.SetWaitingFor("b")
	if info.Cutoff() != cutoff || info.Sharing() != sharing || info.WaitingFor() != "b" {
		t.Errorf("got %+v, %+v, %q", info.Cutoff(), info.Sharing(), info.WaitingFor())
	}
	info.SetCutoff(sema.Cutoff{})
	info.SetSharing(sema.Sharing{})
	if info.SetWaitingFor(""); info != (sema.Info{}) {
		t.Error("clearing all details does not restore the zero value")
	}
}

func TestValidateGrace(t *testing.T) {
	for grace, valid := range map[time.Duration]bool{-1: false, 0: true, sema.MaxTimeout: true, sema.MaxTimeout + 1: false} {
		err := sema.ValidateGrace(grace)
		unexpectedError := valid && err != nil
		wrongError := !valid && !errors.Is(err, sema.ErrInvalid)
		if unexpectedError || wrongError {
			t.Errorf("ValidateGrace(%v) = %v", grace, err)
		}
	}
}

// cutoffScript is a service whose lock has a cutoff. Times count from the start of the test.
type cutoffScript struct {
	sharer
	reason       sema.CutoffReason
	since, until time.Duration // when responses begin to report the cutoff, and when renewals end
}

func (s cutoffScript) report(info sema.Info, err error) (sema.Info, error) {
	if now := time.Since(s.start); now >= s.since {
		info.SetCutoff(sema.Cutoff{Reason: s.reason, In: max(0, s.until-now)})
	}
	return info, err
}

func (s cutoffScript) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration, notify func(sema.Place)) (sema.Info, error) {
	return s.report(s.sharer.AcquireWait(ctx, name, owner, ttl, notify))
}

func (s cutoffScript) Touch(ctx context.Context, name string) (sema.Info, error) {
	info, err := s.sharer.Touch(ctx, name)
	if time.Since(s.start) >= s.until {
		return sema.Info{}, &sema.CutoffError{Reason: s.reason}
	}
	return s.report(info, err)
}

func TestIsolateStopsWorkAtCutoff(t *testing.T) {
	const s = time.Second
	for what, tc := range map[string]struct {
		reason                    sema.CutoffReason
		wait, since, until, delay time.Duration // delay is how long the work takes to stop
		events, err               string
	}{
		"maximum before the first renewal": {sema.MaxHoldTime, 0, 0, 3 * s, s,
			"3s sema: maximum hold time reached, 4s release", "sema: maximum hold time reached"},
		"maximum": {sema.MaxHoldTime, 0, 0, 15 * s, 12 * s,
			"10s touch, 15s sema: maximum hold time reached, 20s touch, 27s release", "sema: maximum hold time reached"},
		"revoked with grace": {sema.Revoked, 0, 5 * s, 35 * s, 45 * s,
			"10s touch, 10s sema: lock revoked, 20s touch, 30s touch, 40s touch, 55s release", "sema: lock revoked"},
		"revoked without grace": {sema.Revoked, 0, 5 * s, 5 * s, 15 * s,
			"10s touch, 10s sema: lock revoked, 25s release", "sema: lock revoked"},
		"work outlasts the lease": {sema.Revoked, 0, 5 * s, 5 * s, 25 * s,
			"10s touch, 10s sema: lock revoked, 35s release", "sema: lock revoked\nsema: hold lost"},
		"revoked before the grant arrives": {sema.Revoked, 0, 0, time.Hour, 0,
			"0s undo", `"job" was acquired but the work did not start: sema: lock revoked`},
		"renewal after a long wait is rejected": {sema.MaxHoldTime, time.Minute, 0, 0, 0,
			"1m0s touch, 1m0s undo",
			`"job" was acquired but the work did not start: renewal rejected: the lock has reached its maximum hold time`},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := cutoffScript{sharer{newQueueScript(grantAfter(tc.wait))}, tc.reason, tc.since, tc.until}
				_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
					<-ctx.Done()
					svc.record(context.Cause(ctx).Error())
					time.Sleep(tc.delay)
					return 0, nil
				}, sema.IsolateOptions{})
				if !errors.Is(err, tc.reason.Err()) || fmt.Sprint(err) != tc.err {
					t.Errorf("got error %q, want %q", err, tc.err)
				}
				svc.expect(t, strings.Split("0s wait, "+tc.events, ", ")...)
			})
		})
	}
}

func TestIsolateNamesBlockingReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(func(ctx context.Context, _ int, notify func(sema.Place)) error {
			holder := sema.Info{Name: "pool", Owner: "worker-7"}
			holder.SetWaitingFor("env")
			notify(sema.Place{Position: 1, Holder: holder})
			return sleep(ctx, time.Hour)
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := sema.Isolate(ctx, svc, "job", "me", workFor(svc.script, 0), notifying(svc.script))
		if held, ok := errors.AsType[*sema.HeldError](err); !ok || held.Info.Name != "pool" {
			t.Errorf("got %v, want a HeldError for pool", err)
		}
		svc.expect(t, "0s wait", `0s notify: "pool" is reserved for worker-7, which is waiting for "env"; waiting at queue position 1`)
	})
}
