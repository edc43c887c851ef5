package child

import (
	"testing"

	"github.com/semanode/sema/internal/testutil/supervisor"
)

func TestMain(m *testing.M) {
	supervisor.Isolate()
	m.Run()
}
