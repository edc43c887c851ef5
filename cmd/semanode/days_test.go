package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	t.Parallel()
	for cmd := range settings.Commands(cli.NewRoot("semanode")) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			args := append(strings.Fields(cmd.CommandPath())[1:], "--"+f.Name, "1d12h", "--help")
			if help := runInProcess(t, nil, args...).mustSucceed(t); strings.Contains(help, "(default 0s)") {
				t.Errorf("the help of %q shows a default of 0s", cmd.CommandPath())
			}
		})
	}
}

func TestDaysFromEverySource(t *testing.T) {
	t.Parallel()
	file := configFile(t, "id: n1\ndata-dir: "+t.TempDir()+"\nraft-addr: 127.0.0.1:7373\ngrpc-addr: 127.0.0.1:7362\n"+
		"peers: n1=127.0.0.1:7373\nhistory-age: 2d\n")
	check := func(variable string, flags ...string) result {
		return runInProcess(t, map[string]string{"SEMANODE_HISTORY_AGE": variable}, append([]string{"config", "check", file}, flags...)...)
	}
	expectContains(t, check("").mustSucceed(t), " 48h0m0s ")
	expectContains(t, check("3d").mustSucceed(t), " 72h0m0s ")
	expectContains(t, check("", "--history-age", "1d12h").mustSucceed(t), " 36h0m0s ")
	expectContains(t, check("213504d").mustFail(t, exitUsage), "$SEMANODE_HISTORY_AGE", "292 years")
	expectContains(t, check("", "--history-age", "2days").mustFail(t, exitUsage), "--history-age", "such as", "7d")
}
