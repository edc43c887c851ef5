// Package supervisor isolates tests that start processes in other groups or sessions, where Ctrl-C does not reach them.
//
// [Isolate] runs the tests in a child process without a controlling terminal, so they behave the same in a terminal and
// in CI. The original process becomes their supervisor. It kills all of its descendants when it is interrupted. On Linux,
// it adopts orphans, so it also kills the processes that are left when the tests exit, crash or time out. On other
// systems, it misses every process whose parent has already exited.
//
// To run the tests in the original process, as a debugger requires, set SEMA_TEST_SUPERVISED=1.
package supervisor
