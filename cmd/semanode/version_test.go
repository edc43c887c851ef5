package main

import (
	"encoding/json"
	"runtime/debug"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/version"
)

func TestVersion(t *testing.T) {
	expectContains(t, runInProcess(t, nil, "version").mustSucceed(t), "semanode", "commit", "date", "go1.", "platform")
	var b version.Info
	must(t, json.Unmarshal([]byte(runInProcess(t, nil, "version", "-o", "json").mustSucceed(t)), &b))
	if b != version.Current() || b.Go == "" || b.Platform == "" || b.Version == "" {
		t.Errorf("got %+v", b)
	}
}

// A release uses the version set at link time. Other builds use the one that the Go tool recorded.
func TestVersionPrefersLinkedValues(t *testing.T) {
	recorded := &debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}, Settings: []debug.BuildSetting{
		{Key: "vcs.revision", Value: "abc"}, {Key: "vcs.time", Value: "2026-01-02T03:04:05Z"}, {Key: "vcs.modified", Value: "true"}}}
	for _, tc := range []struct {
		name    string
		info    *debug.BuildInfo
		release version.Info
		want    version.Info
	}{
		{"recorded", recorded, version.Info{}, version.Info{Version: "v0.1.0", Commit: "abc", Modified: true, Date: "2026-01-02T03:04:05Z"}},
		{"release", recorded, version.Info{Version: "v1.0.0", Commit: "def", Date: "2026-05-05T00:00:00Z"}, version.Info{Version: "v1.0.0", Commit: "def", Date: "2026-05-05T00:00:00Z"}},
		{"nothing known", &debug.BuildInfo{}, version.Info{}, version.Info{Version: "(devel)"}},
	} {
		got := version.FromBuildInfo(tc.info, tc.release)
		got.Go = ""
		got.Platform = ""
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}
