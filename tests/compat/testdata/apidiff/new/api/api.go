package api

import "sample/internal/moved"

type (
	Kept      = moved.Kept
	Renamed   = moved.NewName
	Struct    = moved.Struct
	Interface = moved.Interface
)

type Wrapper struct{ *moved.Embedded }

const One = moved.One

type Public struct{ Kept int }
