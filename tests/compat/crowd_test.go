package compat_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/wire/semav1"
)

// checkLevel3Crowd opens a log of feature level 3, in which the tokens 1 to 103 hold the lock "crowd". That level gave the
// holders beyond the limit the oldest fence ID, and later levels give them the newest. Resources have stored those
// fences, so a replay must yield the same.
func checkLevel3Crowd(t *testing.T, r release) {
	dir := unpack(t, r, "crowd.tar.gz")
	synctest.Test(t, func(t *testing.T) {
		_, conn := openNode(t, cluster.Config{ID: "n1", DataDir: dir})
		c := newCallers(t, conn).alice
		for token := uint64(1); token <= crowd; token++ {
			renewed, err := c.sema.Touch(c.context(), &semav1.TouchRequest{Name: "crowd", Token: token})
			got := renewed.GetInfo().GetSharing().GetFence()
			if want := level3Fence(token); err != nil || got != want {
				t.Errorf("token %d has the fence %q, %v; want %q", token, got, err, want)
			}
		}
	})
}

// level3Fence returns the fence that a holder of the recorded crowd received.
func level3Fence(token uint64) string {
	if token > fenceIDs {
		return "1"
	}
	var ids []string
	for id := token; id > 0; id-- {
		ids = append(ids, fmt.Sprint(id))
	}
	return strings.Join(ids, ",")
}
