//go:build unix && !linux

package proc

import "errors"

var errNoAffinity = errors.New("CPU affinity requires Linux")

// CPUs returns an error, because it requires Linux.
func CPUs() ([]int, error) { return nil, errNoAffinity }

// Pin returns an error, because it requires Linux.
func Pin(int, []int) error { return errNoAffinity }

// withCPUs calls start if cpus is empty, and returns an error otherwise.
func withCPUs(cpus []int, start func() error) error {
	if len(cpus) > 0 {
		return errNoAffinity
	}
	return start()
}
