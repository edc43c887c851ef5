package testcluster

import "github.com/semanode/sema/internal/testkit/oracle"

// Report is the result of the checks on the history of a [Chaos] run. Its method OK reports whether no check failed or gave
// up, and String returns it as text. Its field Violations has a [Violation] for each failure. Undecided has a [Note] for each
// check that gave up, and Skipped for each that lacked its data. Ops, Answered, Holds, Semaphores and [Coverage] count what
// the run tested.
type Report = oracle.Report

// Violation describes a violated guarantee. Its field Verdict is the name of the check that failed, and Text lists the events
// that led to the failure.
type Violation = oracle.Violation

// Note explains, in its field Text, why the check named Verdict was skipped or undecided.
type Note = oracle.Note

// Coverage counts the events that show whether a run tested features such as multi-locks and cutoffs.
type Coverage = oracle.Coverage
