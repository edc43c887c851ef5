// Package version reports the version of the program.
package version

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// Info describes a build of the program. It is also the JSON output of the version command.
type Info struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`   // empty if the Go tool did not record it
	Modified bool   `json:"modified"` // the sources differed from that commit
	Date     string `json:"date"`     // commit date (RFC 3339), unless the release overrides it
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// Release holds the values that the linker set for a release. Package main sets it before anything else runs.
var Release Info

// Current returns the version of the running program.
func Current() Info {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return FromBuildInfo(info, Release)
}

// FromBuildInfo returns what the Go tool recorded, overridden by the values in release. The date is
// that of the commit rather than the build, so that builds are reproducible.
func FromBuildInfo(info *debug.BuildInfo, release Info) Info {
	vcs := map[string]string{}
	for _, s := range info.Settings {
		vcs[s.Key] = s.Value
	}
	return Info{
		Version:  cmp.Or(release.Version, info.Main.Version, "(devel)"),
		Commit:   cmp.Or(release.Commit, vcs["vcs.revision"]),
		Modified: release.Commit == "" && vcs["vcs.modified"] == "true",
		Date:     cmp.Or(release.Date, vcs["vcs.time"]),
		Go:       runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// Source returns the commit, marked if the sources were modified.
func (b Info) Source() string {
	if b.Modified {
		return b.Commit + ", modified"
	}
	return b.Commit
}

func NewCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Version prints the version of this program, and the commit and Go version that
it was built from. The date is the commit date, unless the build overrode it.`,
		Example: `  semanode version
  semanode version -o json | jq -r .commit`,
		Args: cobra.NoArgs,
	}
	printer := settings.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return printInfo(printer(), Current())
	}
	return cmd
}

func printInfo(p output.Printer, b Info) error {
	if p.JSON {
		return p.Encode(b)
	}
	t := p.Table()
	t.Row("semanode", b.Version)
	t.Row("commit", b.Source())
	t.Row("date", b.Date)
	t.Row("go", b.Go)
	t.Row("platform", b.Platform)
	return t.Flush()
}

// Text returns the output of the version command, for --version.
func Text() string {
	var b strings.Builder
	_ = printInfo(output.Printer{W: &b}, Current()) // writing to a Builder cannot fail
	return b.String()
}
