//go:build unix

package proc

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"
)

// FetchProfile writes a CPU profile of the process that serves /debug/pprof/ at addr. It rounds d up to
// whole seconds.
func FetchProfile(ctx context.Context, d time.Duration, addr string, w io.Writer) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", addr, math.Ceil(d.Seconds()))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s: %s", url, resp.Status)
	}
	_, err = io.Copy(w, resp.Body)
	return err
}
