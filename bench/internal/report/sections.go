package report

import (
	"slices"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// workers is the number of workers in the document's cases, unless a table names another.
const workers = 64

func cycles(clients workload.Clients, workers int) workload.Case {
	return workload.Case{Mode: load.Cycle, Clients: clients, Workers: workers}
}

// The cases of the document's tables.
var (
	processCases = []workload.Case{cycles(workload.Processes, workers)}
	sharedCases  = []workload.Case{cycles(workload.Shared, 1), cycles(workload.Shared, workers), cycles(workload.Shared, 1024)}
	httpCases    = []workload.Case{cycles(workload.HTTP, workers), cycles(workload.HTTPFollower, workers)}
	gatewayCases = []workload.Case{cycles(workload.Redsync, workers)}
	handoffCases = []workload.Case{{Mode: load.Handoff, Clients: workload.PerWorker, Workers: workers}}
	permitCases  = []workload.Case{{Mode: workload.Permits, Clients: workload.PerWorker, Workers: workers}}
	readerCases  = []workload.Case{{Mode: workload.Readers, Clients: workload.PerWorker, Workers: workers}}
	pythonCases  = []workload.Case{cycles(workload.PythonThreads, 1), cycles(workload.PythonThreads, workers),
		cycles(workload.PythonProcesses, 16), cycles(workload.PythonTasks, 1000)}
	typeScriptCases = []workload.Case{cycles(workload.TypeScript, 1), cycles(workload.TypeScript, workers)}
)

// Cases returns the cases that the document shows.
func Cases() []workload.Case {
	return slices.Concat(processCases, sharedCases, httpCases, gatewayCases, handoffCases, permitCases, readerCases, pythonCases, typeScriptCases,
		javaCases)
}

// Shows reports whether the document shows a column in case c. For cycles it omits etcd's full locks,
// which do more work than its plain transaction.
func Shows(c workload.Case, column string) bool {
	fullEtcdLock := column == "etcd, Mutex" || column == "etcd, lock"
	return c.Mode != load.Cycle || !fullEtcdLock
}
