// Package examples holds the code that the README and the docs show. Most subdirectories are complete
// programs. The examples that are tests or single functions are in this directory's test files.
//
// The tests here also build and run the programs, but only with SEMA_LONG=1: a test binary for each
// program would add its link time to every test run. "go vet" checks that they compile.
//
// The directory replicated holds a replicated application with gocron, and chaos holds workers for
// "semanode chaos" in four languages. They are separate modules with their own tests, which
// ".ci/run examples detection" runs. The directory web holds applications for Django, FastAPI and Express, which
// ".ci/run web web-chaos" tests. The module simulation holds tests with a simulated cluster and PostgreSQL, which
// ".ci/run postgres" runs. The directory tracing holds OpenTelemetry wrappers, and fencing holds models and programs for
// the token check. Each client's tests run those.
package examples
