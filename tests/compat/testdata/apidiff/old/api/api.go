// Package api declares its types itself. In ../../new they are aliases.
package api

import "sample/internal/before"

type Kept struct{ Next *Kept }

func (Kept) Method(Renamed) {}

type Renamed int

const One Renamed = 1

type Struct struct{ Removed, Retyped int }

func (*Struct) RemovedMethod()    {}
func (*Struct) ChangedMethod(int) {}

type Interface interface {
	Removed()
	Changed(Kept)
}

type Wrapper struct{ *before.Embedded }

type NoAlias struct{}
