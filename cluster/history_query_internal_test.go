package cluster

import (
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestHiddenSummariesDoNotDecideWhichNodeResponds(t *testing.T) {
	gap := func(reason string) []sema.HistoryGap {
		return []sema.HistoryGap{{From: time.Unix(1, 0), To: time.Unix(2, 0), Reason: reason}}
	}
	if !covers(nil, gap("summarized")) {
		t.Error("a node with hidden summaries counts as less complete")
	}
	if covers(gap("summarized"), gap("crash")) {
		t.Error("hidden summaries count as missing records")
	}
}
