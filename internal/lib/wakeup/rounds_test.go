package wakeup_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/internal/lib/wakeup"
)

func TestCallersShareOnlyTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := wakeup.NewRounds()
		results := make(chan bool)
		go rounds.Serve(t.Context(), func(context.Context) bool { return <-results })
		first := rounds.Join()
		synctest.Wait()
		second := rounds.Join()
		if third := rounds.Join(); second == first || third != second {
			t.Fatal("the callers that arrive during a round must share the next one")
		}
		results <- true
		results <- false
		<-first.Done()
		<-second.Done()
		if !first.Succeeded() || second.Succeeded() {
			t.Errorf("got the results %v and %v, want true and false", first.Succeeded(), second.Succeeded())
		}
	})
}
