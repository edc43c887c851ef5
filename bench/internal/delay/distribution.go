package delay

import (
	"math"
	"math/rand/v2"
	"time"
)

// LogNormal returns a source of delays whose logarithm has the standard deviation sigma. With a sigma of 0, they are
// constant. The sequence is the same in every run. The source is not safe for concurrent use.
func LogNormal(median time.Duration, sigma float64) func() time.Duration {
	random := rand.New(rand.NewPCG(1, 1))
	return func() time.Duration {
		return time.Duration(float64(median) * math.Exp(sigma*random.NormFloat64()))
	}
}
