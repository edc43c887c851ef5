package wire

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Every error of package sema has its own name in the metrics, whether it is a Go error or a gRPC
// status. So does every gRPC code.
func TestEveryErrorHasACodeName(t *testing.T) {
	t.Parallel()
	for _, row := range errorTable {
		want := row.code.String()
		for _, err := range []error{row.sentinel, fmt.Errorf("why: %w", row.sentinel), ErrorToStatus(row.sentinel)} {
			if got := CodeName(CodeNumber(err)); got != want {
				t.Errorf("%v is %s, want %s", err, got, want)
			}
		}
		if int(row.code) >= grpcCodes {
			t.Errorf("%v has the number %d: make grpcCodes larger", row.code, row.code)
		}
	}
	for want, err := range map[string]error{
		"OK":                nil,
		"DEADLINE_EXCEEDED": context.DeadlineExceeded,
		"CANCELED":          status.FromContextError(context.Canceled).Err(),
		"PERMISSION_DENIED": status.Error(codes.PermissionDenied, "no"),
		"UNAUTHENTICATED":   status.Error(codes.Unauthenticated, "who"),
		"UNKNOWN":           errors.New("anything"),
	} {
		if got := CodeName(CodeNumber(err)); got != want {
			t.Errorf("%v is %s, want %s", err, got, want)
		}
	}
	if got := CodeNumber(status.Error(codes.Code(999), "from afar")); got >= CallCodes {
		t.Errorf("an unknown code has the number %d", got)
	}
}
