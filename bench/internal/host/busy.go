package host

import (
	"fmt"
	"os"
	"time"
)

// MeasureBusy returns the fraction of all CPUs' time that is in use during the next quarter second. It needs Linux.
func MeasureBusy() (float64, error) {
	busyBefore, idleBefore, err := cpuTicks()
	if err != nil {
		return 0, err
	}
	time.Sleep(250 * time.Millisecond)
	busy, idle, err := cpuTicks()
	if err != nil {
		return 0, err
	}
	busy -= busyBefore
	idle -= idleBefore
	return float64(busy) / float64(max(busy+idle, 1)), nil
}

func cpuTicks() (busy, idle int64, _ error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	var user, nice, system, ioWait int64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait); err != nil {
		return 0, 0, fmt.Errorf("parse /proc/stat: %w", err)
	}
	return user + nice + system, idle + ioWait, nil
}
