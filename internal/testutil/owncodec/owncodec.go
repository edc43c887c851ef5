// Package owncodec replaces gRPC's codec "proto" with one that rejects every message, as a program may whose codec
// handles only its own. Its tests check that Sema works in such a program.
//
// Like go-micro, it uses gRPC's older interface. It imports so little that it is initialized before package wire.
package owncodec

import (
	"errors"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
)

var errUsed = errors.New("the program's codec was used")

type codec struct{}

func (codec) Name() string                { return proto.Name }
func (codec) Marshal(any) ([]byte, error) { return nil, errUsed }
func (codec) Unmarshal([]byte, any) error { return errUsed }

func init() { encoding.RegisterCodec(codec{}) }
