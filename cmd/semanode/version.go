package main

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
)

// The version of a release that is built from sources without their Git history:
// go build -ldflags "-X main.buildVersion=v1.2.3 -X main.buildCommit=… -X main.buildDate=…".
var buildVersion, buildCommit, buildDate string

// build describes the version of the program. It is also printed as JSON.
type build struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`   // "" if the Go tool did not know
	Modified bool   `json:"modified"` // the sources differed from that commit
	Date     string `json:"date"`     // date of the commit (RFC 3339), unless the release sets another one
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// thisBuild returns the version of the running program.
func thisBuild() build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return buildOf(info, build{Version: buildVersion, Commit: buildCommit, Date: buildDate})
}

// buildOf returns what the Go tool has recorded, unless the release has set other values. The date
// is that of the commit and not of the build, so that the same sources always give the same binary.
func buildOf(info *debug.BuildInfo, release build) build {
	vcs := map[string]string{}
	for _, s := range info.Settings {
		vcs[s.Key] = s.Value
	}
	return build{
		Version:  cmp.Or(release.Version, info.Main.Version, "(devel)"),
		Commit:   cmp.Or(release.Commit, vcs["vcs.revision"]),
		Modified: release.Commit == "" && vcs["vcs.modified"] == "true",
		Date:     cmp.Or(release.Date, vcs["vcs.time"]),
		Go:       runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// source returns the commit, with a mark if the sources were changed.
func (b build) source() string {
	if b.Modified {
		return b.Commit + ", modified"
	}
	return b.Commit
}

func newVersionCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Version prints the version of this program, and the commit and Go version that
it was built from. The date is the commit date, unless the build overrode it.`,
		Example: `  semanode version
  semanode version -o json | jq -r .commit`,
		Args: cobra.NoArgs,
	}
	printer := addOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return printer().build(thisBuild())
	}
	return cmd
}

// build prints a version.
func (p printer) build(b build) error {
	if p.json {
		return p.encode(b)
	}
	t := p.table()
	t.row("semanode", b.Version)
	t.row("commit", b.source())
	t.row("date", b.Date)
	t.row("go", b.Go)
	t.row("platform", b.Platform)
	return t.Flush()
}

// versionText returns the output of the version command, for the flag.
func versionText() string {
	var b strings.Builder
	_ = printer{w: &b}.build(thisBuild()) // writing to a Builder cannot fail
	return b.String()
}

// greet logs the version of a starting node, and variables that are not used by any command.
func greet(cmd *cobra.Command, log hclog.Logger) {
	b := thisBuild()
	log.Info("starting", "version", b.Version, "commit", b.source(), "date", b.Date, "go", b.Go, "platform", b.Platform)
	for _, warning := range unknownVariables(cmd.Root(), os.Environ()) {
		log.Warn(warning)
	}
}
