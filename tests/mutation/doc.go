// Package mutation checks that the tests guard the guarantees. A mutation breaks one line of the product, and names a
// test of the default CI run that must then fail.
//
//	go test ./tests/mutation                    # checks that every mutation still applies
//	go test ./tests/mutation -v -core           # runs the core, which is part of the default CI run
//	go test ./tests/mutation -v -mutate REGEXP  # runs the mutations whose names match
//
// Each "##" heading of docs/concepts/guarantees.md and docs/reference/exceptions.md has a file in testdata, such as
// mutual-exclusion.txt. It lists the mutations that break that guarantee, separated by one empty line:
//
//	# An optional comment.
//	name: a unique name, which begins with the implementation that it breaks
//	file: a path from the root of the repository
//	old: text within one line, which occurs exactly once in the file
//	new: its replacement, which may be empty
//	test: go ./client TestName
//
// The test has one of these forms:
//
//	go PACKAGE TEST[/SUBTEST]
//	pytest tests/FILE.py::TEST
//	node test/FILE.test.js THE TEST'S NAME
//	junit [PACKAGE.]CLASS#METHOD
//	conformance DRIVER SCENARIO
//
// A Java package is relative to io.github.semanode, such as "spring" or "internal.runtime".
//
// A mutation still applies if its text occurs once, its test exists, and its replacement compiles (Go) or uses only
// names that the code has (other languages).
//
// A mutation is caught if its test passes on the original code and fails on the mutated code. A build error, a skipped
// test and a test that hangs do not count. Tests run in a copy of the checkout, without build tags or SEMA_ variables.
// The TypeScript client needs "npm ci" in its directory first, and the Java client "mvn test-compile". The
// Spring Boot starter needs ".ci/build spring", and runs under .ci/with-databases. SEMA_PYTHON selects the Python
// interpreter.
package mutation
