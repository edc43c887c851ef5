// Package testutil holds the helpers that the tests of several packages share. Its subpackages
// provide larger fixtures. Product code must not import any of them.
//
// Tests run in three tiers:
//
//   - "go test -short" skips the tests that call [Slow].
//   - "go test" runs at least one test of every guarantee.
//   - With SEMA_LONG=1, the tests that call [Long] also run, and [Scale] increases
//     the number of repetitions. CI runs most of those tests for every change, and the step "soak" runs all.
package testutil
