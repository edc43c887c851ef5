package wire

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/wire/semav1"
)

// Result codes are numbered so that they can index an array of length CallCodes. Zero is success,
// Sema's error codes follow, and gRPC's codes start at grpcCodes.
const (
	grpcCodes = 32
	CallCodes = grpcCodes + int(codes.Unauthenticated) + 1
)

// CodeNumber returns the number of a call's result code.
func CodeNumber(err error) int {
	if err == nil {
		return 0
	}
	err = ErrorFromStatus(err)
	for _, row := range errorTable {
		if errors.Is(err, row.sentinel) {
			return int(row.code)
		}
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return grpcCodes + int(codes.DeadlineExceeded)
	case errors.Is(err, context.Canceled):
		return grpcCodes + int(codes.Canceled)
	}
	if code := status.Code(err); int(code) < CallCodes-grpcCodes {
		return grpcCodes + int(code)
	}
	return grpcCodes + int(codes.Unknown)
}

// CodeName returns the name of a result code, in upper case as in the protocol.
func CodeName(number int) string {
	switch {
	case number == 0:
		return codes.OK.String()
	case number < grpcCodes:
		return semav1.ErrorCode(number).String()
	}
	return upperSnakeCase(codes.Code(number - grpcCodes).String())
}

// upperSnakeCase converts a name such as DeadlineExceeded to DEADLINE_EXCEEDED.
func upperSnakeCase(s string) string {
	var b []byte
	for i := range len(s) {
		c := s[i]
		if upper := c >= 'A' && c <= 'Z'; upper && i > 0 {
			b = append(b, '_')
		} else if !upper {
			c -= 'a' - 'A'
		}
		b = append(b, c)
	}
	return string(b)
}
