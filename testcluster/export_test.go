package testcluster

import "github.com/semanode/sema/testcluster/internal/lockhistory"

// LockHistory returns how the locks of the run were found in the histories of the nodes.
func (r ChaosReport) LockHistory() lockhistory.Counts { return r.lockHistory }
