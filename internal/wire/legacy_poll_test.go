package wire

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestLegacyPollsVaryOnlyNamesThatCannotExpire(t *testing.T) {
	t.Parallel()
	granted := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	withoutTTL := sema.Info{Name: "a", Token: 1, CreatedAt: granted, UpdatedAt: granted}
	withTTL := withoutTTL
	withTTL.Timeout = time.Minute
	withTTL.ExpiresAt = granted.Add(time.Minute)
	renewed := withTTL
	renewed.Token = 2
	renewed.UpdatedAt = granted.Add(time.Second)
	waiter := sema.Info{Name: "a", Timeout: time.Minute, CreatedAt: granted}
	waiter.SetWaitingFor("b")

	poll := sema.GetRequest{Name: "a", Holders: 1000}
	for _, c := range []struct {
		name   string
		req    sema.GetRequest
		got    sema.GetResult
		varies bool
	}{
		{"no TTL", poll, sema.GetResult{Info: withoutTTL, Holders: []sema.Info{withoutTTL}}, true},
		{"reserved", poll, sema.GetResult{Info: waiter, Reserved: 1}, true},
		{"reserved and held", poll, sema.GetResult{Info: withTTL, Holders: []sema.Info{withTTL, renewed}, Reserved: 1}, true},
		{"TTL", poll, sema.GetResult{Info: withTTL, Holders: []sema.Info{withTTL}}, false},
		{"not found", poll, sema.GetResult{}, false},
		{"fewer holders", sema.GetRequest{Name: "a", Holders: 1}, sema.GetResult{Info: withoutTTL}, false},
		{"with the queue", sema.GetRequest{Name: "a", Holders: 1000, Line: 10}, sema.GetResult{Info: withoutTTL}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var polls LegacyPolls
			var previous time.Time
			for range 100 {
				got := c.got
				got.Holders = slices.Clone(got.Holders)
				polls.Adjust(c.req, &got)
				if !c.varies {
					if !reflect.DeepEqual(got, c.got) {
						t.Fatalf("got %+v, want %+v", got, c.got)
					}
					continue
				}
				latest := latestUpdate(got)
				if latest.Equal(previous) {
					t.Fatalf("two polls in a row returned the update time %v", latest)
				}
				if skew := latest.Sub(latestUpdate(c.got)); skew < 0 || skew > time.Millisecond {
					t.Fatalf("the update time is off by %v, want at most 1ms", skew)
				}
				if NeverExpires(got.Info) != NeverExpires(c.got.Info) {
					t.Fatalf("NeverExpires changed for %+v", got.Info)
				}
				previous = latest
			}
		})
	}
}

// latestUpdate returns the time of the latest change to any holder, or else the start of the reservation.
func latestUpdate(got sema.GetResult) time.Time {
	times := []time.Time{got.Info.CreatedAt, got.Info.UpdatedAt}
	for _, h := range got.Holders {
		times = append(times, h.UpdatedAt)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}
