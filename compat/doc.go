// Package compat contains only tests and tools. They check that programs, clients and data of every
// released version still work with this one (see the script check), and that all code compiles for
// other operating systems (typecheck.go).
package compat
