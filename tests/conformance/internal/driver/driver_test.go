//go:build linux

package driver

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// The suite may still be handling an event when it reaps a driver. It must then read the output to its end.
func TestOutputOutlivesProcess(t *testing.T) {
	const script = `echo "$1"; read -r command; echo "$2"; read -r command`
	ready, err := json.Marshal(protocol.Event{Type: protocol.EventReady})
	testutil.Must(t, err)
	event, err := json.Marshal(protocol.Event{ID: "a"})
	testutil.Must(t, err)
	cfg := Config{Args: []string{"sh", "-c", script, "sh", string(ready), string(event)}}
	d, err := Start(t.Context(), cfg, filepath.Join(t.TempDir(), "log"))
	testutil.Must(t, err)
	defer d.Close()

	d.mayExit.Store(true)
	testutil.Must(t, d.Acquire(protocol.Command{ID: "a"}, func(protocol.Event) { d.Kill() }))

	if err := d.Wait(); err != nil {
		t.Errorf("Wait after an expected exit = %v, want nil", err)
	}
}
