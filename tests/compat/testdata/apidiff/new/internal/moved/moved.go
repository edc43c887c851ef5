// Package moved changes Kept and Renamed compatibly, and the other types incompatibly.
package moved

type Kept struct {
	Next  *Kept
	Added int
}

func (Kept) Method(NewName) {}
func (Kept) AddedMethod()   {}

type NewName int

const One NewName = 1

type Struct struct{ Retyped string }

func (*Struct) ChangedMethod(string) {}

type Interface interface {
	Changed(*Kept)
	Added()
}

type Embedded struct{ Kept int }

type NoAlias struct{}
