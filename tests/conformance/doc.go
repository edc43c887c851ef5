// Package conformance tests the guarantees of every Sema client against real nodes under faults.
//
// The scenarios are in the test files and run only if the flag -drivers or -driver-command is given. README.md
// describes the flags, the scenarios and the driver protocol.
package conformance
