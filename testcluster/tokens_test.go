package testcluster

import (
	"math"
	"testing"
	"time"
)

// A program that stores tokens in 32 bits must fail in its tests, as it would in production.
func TestTokensExceed32Bits(t *testing.T) {
	t.Parallel()
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		info, err := c.Client().Acquire(t.Context(), "job", "holder", time.Hour)
		if err != nil || info.Token <= math.MaxUint32 {
			t.Errorf("got token %d and error %v, want a token from the clock", info.Token, err)
		}
	})
}
