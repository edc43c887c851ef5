package output

import (
	"os"
	"testing"
)

func TestNullDeviceIsNotATerminal(t *testing.T) {
	device, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if IsTerminal(device) {
		t.Errorf("%s counts as a terminal", os.DevNull)
	}
}
