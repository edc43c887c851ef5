// Package compat contains only tests and tools. They check that:
//
//   - The stored data of every release opens in this version. "go test" is enough for that.
//   - The nodes, clients and programs of the previous release work with this version, except for the intended breaks in
//     breaks.txt. The script check builds that release and runs these tests.
//   - All code compiles for other operating systems (typecheck.go).
package compat
