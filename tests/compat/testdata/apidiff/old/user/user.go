// Package user refers to types of another package.
package user

import "sample/api"

func Same(api.Kept, api.Renamed) {}
func Changed(api.Kept)           {}

type Public struct{ Kept, Removed int }
