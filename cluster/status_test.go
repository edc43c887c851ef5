package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

func TestStatusReportsVersionsAndFeatureLevels(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(c *cluster.Config) {
			if c.Version = "v-" + c.ID; c.ID == "n3" {
				c.Host.Level = fsm.LevelTerms
			}
		})
		c := h.client()
		testutil.Eventually(t, "the status names the old node", func() error {
			st, err := c.Status(testContext(t))
			if err != nil || st.FeatureLevel() != fsm.LevelTerms || st.Nodes[1].Version != "v-n2" ||
				!strings.Contains(strings.Join(st.Warnings(), "\n"), "waiting for n3 (supports only 3):") {
				return fmt.Errorf("got %+v, %v", st, err)
			}
			return nil
		})

		// A restarted node has not applied its log until there is a leader.
		h.closeAll()
		st, err := h.start("n1").Backend().Status(testContext(t), wire.StatusRequest{})
		if err != nil || st.FeatureLevel() != 0 {
			t.Errorf("without a leader: got %+v, %v, want an unknown feature level", st, err)
		}
	})
}
