package rpcclient

import (
	"context"
	"io"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Services lists the gRPC services that a client calls on a node, over a connection or in the same process.
type Services interface {
	semav1.SemaClient
	semav1.ForceClient
	semav1.HistorianClient
	semav1.LimiterClient
	semav1.RevokerClient
	semav1.SwapperClient
	semav1.WatcherClient
	// Save writes a backup file. Unlike the other methods, it returns the errors of package sema, not gRPC statuses.
	Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error
}

// NewServices returns the services of the node at the other end of conn.
func NewServices(conn grpc.ClientConnInterface) Services {
	return remoteServices{
		SemaClient:      semav1.NewSemaClient(conn),
		ForceClient:     semav1.NewForceClient(conn),
		HistorianClient: semav1.NewHistorianClient(conn),
		LimiterClient:   semav1.NewLimiterClient(conn),
		RevokerClient:   semav1.NewRevokerClient(conn),
		SwapperClient:   semav1.NewSwapperClient(conn),
		WatcherClient:   semav1.NewWatcherClient(conn),
		backup:          semav1.NewBackupClient(conn),
	}
}

type remoteServices struct {
	semav1.SemaClient
	semav1.ForceClient
	semav1.HistorianClient
	semav1.LimiterClient
	semav1.RevokerClient
	semav1.SwapperClient
	semav1.WatcherClient
	backup semav1.BackupClient
}

func (s remoteServices) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	err := wire.ReceiveSave(s.backup, ctx, &semav1.SaveRequest{Stale: req.Stale}, to)
	return wire.ErrorFromStatus(err)
}
