package user

import (
	"sample/api"
	"sample/internal/moved"
)

func Same(moved.Kept, api.Renamed) {}
func Changed(api.Struct)           {}

type Public = api.Public
