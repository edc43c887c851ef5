package consensus

import (
	"cmp"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
)

// The version of raft in Sema's go.mod. The package comment lists what this package assumes about it.
const (
	raftModule    = "github.com/hashicorp/raft"
	testedVersion = "v1.8.0"
)

// warnOfUntestedRaft logs a warning if the program was built with another version of raft, or with a fork.
func warnOfUntestedRaft(log hclog.Logger, build *debug.BuildInfo) {
	for _, dependency := range build.Deps {
		if dependency.Path != raftModule {
			continue
		}
		used := cmp.Or(dependency.Replace, dependency)
		if used.Path != raftModule || used.Version != testedVersion {
			log.Warn("untested version of the Raft library: pin the tested one in go.mod, or upgrade Sema",
				"module", used.Path, "version", used.Version, "tested", testedVersion)
		}
	}
}
