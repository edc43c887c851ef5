//go:build !linux

package chaoscmd

import (
	"context"
	"errors"
	"io"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func execute(context.Context, options, output.Printer, io.Writer) error {
	return &exit.Error{Code: exit.NotRun, Err: errors.New("chaos requires Linux: run it in a Linux container or virtual machine")}
}
