// Package options has another path in each version.
package options

type (
	Kept  struct{}
	Other struct{}
)
