// Package simulation tests two programs under faults, with testcluster.Simulate and a real PostgreSQL server. One uses
// package database/sql, and the other uses pgx. docs/guides/simulation.md explains the tests and how to run them.
package simulation
