package webui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/semanode/sema/internal/lib/text/period"
)

// maxPeriodQuery limits the work that a request without credentials can cause.
const maxPeriodQuery = 1024

// servePeriod interprets the parameters at, since and until as the CLI interprets its flags, in the browser's zone. If
// this host does not know that zone, it uses offset, which is in minutes east of UTC.
//
// It reveals nothing about the cluster, so it needs no credentials. It is private to the UI, not part of the HTTP API.
func servePeriod(w http.ResponseWriter, r *http.Request, now time.Time) {
	if len(r.URL.RawQuery) > maxPeriodQuery {
		// The UI attributes an error in any other format to a proxy.
		http.Error(w, `{"error": {"code": "INVALID", "message": "The times are too long."}}`, http.StatusRequestURITooLong)
		return
	}
	texts := map[string]string{}
	for name, values := range r.URL.Query() {
		texts[name] = values[0]
	}
	zone, zoneErr := time.LoadLocation(cmp.Or(texts["zone"], "unknown"))
	if zoneErr != nil {
		minutes, _ := strconv.Atoi(texts["offset"]) // the note reports what is used
		zone = time.FixedZone("", 60*(minutes%(24*60)))
	}
	var result struct {
		period.Range
		Error string `json:"error,omitempty"`
	}
	result.Range = period.Resolve(texts, now.In(zone), func(name string, want error) {
		result.Error = fmt.Sprintf("Cannot search for “%s”. Enter %v.", texts[name], want)
	})
	if zoneErr != nil {
		result.Notes = append(result.Notes, now.In(zone).Format("The server does not know your time zone, and assumes UTC-07:00 on every date."))
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(result) // fails only if the browser has disconnected
}
