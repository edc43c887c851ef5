// Package contract holds the conformance checks for implementations of sema.Service, which
// testcluster.TestService runs. The names of the sections and checks are the names of its subtests.
package contract

// Section is a group of related checks.
type Section struct {
	Name   string
	Checks []Check
}

// Check tests one rule of the contract.
type Check struct {
	Name string
	run  func(*fixture)
}

// Sections lists every check.
var Sections = []Section{
	{"acquire", acquireChecks},
	{"overdue", overdueChecks},
	{"touch", touchChecks},
	{"release", releaseChecks},
	{"get", getChecks},
	{"limits", limitChecks},
	{"context", contextChecks},
	{"isolate", isolateChecks},
	{"wait", waitChecks},
	{"fork", forkChecks},
	{"share", shareChecks},
	{"multi", multiChecks},
	{"cutoff", cutoffChecks},
}
