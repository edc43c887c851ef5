package lockcmd

import (
	"context"
	"testing"

	"github.com/semanode/sema"
)

func TestGetHoldersContinuesAfterShortPage(t *testing.T) {
	t.Parallel()
	const holding, pageSize = 7, 2
	get := func(_ context.Context, req sema.GetRequest) (page sema.GetResult, _ error) {
		page.Info.SetSharing(sema.Sharing{Holders: holding})
		for token := req.HoldersAfter + 1; token <= holding && len(page.Holders) < min(pageSize, req.Holders); token++ {
			page.Holders = append(page.Holders, sema.Info{Token: token})
		}
		return page, nil
	}
	for _, tt := range []struct{ holders, after, want int }{{0, 0, 0}, {5, 0, 5}, {10, 0, 7}, {10, 4, 3}} {
		got, err := getHolders(t.Context(), get, sema.GetRequest{Holders: tt.holders, HoldersAfter: uint64(tt.after)})
		if err != nil || len(got.Holders) != tt.want {
			t.Errorf("%d holders after %d: got %d, %v; want %d", tt.holders, tt.after, len(got.Holders), err, tt.want)
		}
	}
}
