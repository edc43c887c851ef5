package rpcclient

import (
	"context"

	"github.com/semanode/sema"
)

// A View is the status of the cluster as one endpoint reported it.
type View struct {
	Endpoint string
	Status   sema.ClusterStatus
}

type viewsKey struct{}

// WatchViews returns a context for one status call of a client, which appends each endpoint's view to views. The
// call's result cannot replace them, because it lists a node as reachable if any endpoint reached it.
func WatchViews(ctx context.Context, views *[]View) context.Context {
	return context.WithValue(ctx, viewsKey{}, views)
}

// RecordView stores a view if ctx comes from [WatchViews]. It is not safe for concurrent use.
func RecordView(ctx context.Context, view View) {
	if views, ok := ctx.Value(viewsKey{}).(*[]View); ok {
		*views = append(*views, view)
	}
}
