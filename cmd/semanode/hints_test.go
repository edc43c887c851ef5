package main

import (
	"context"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

func TestWildcardWithoutMatchGetsHint(t *testing.T) {
	t.Parallel()
	sh := shell{t, startEmbeddedNode(t).GRPCAddr()}
	sh.run("acquire", "cron/report").mustSucceed(t)
	sh.run("acquire", "star/*/a").mustSucceed(t)
	for command, want := range map[string]bool{
		"list cron/*":                       true,
		"list cron/* -o json":               true,
		"history cron/*":                    true,
		"deadlocks cron/*":                  true,
		"release --prefix cron/* --dry-run": true,
		"list star/*":                       false,
		"history star/*":                    false,
		"release --prefix star/* --dry-run": false,
		"list absent/":                      false,
	} {
		r := sh.run(strings.Fields(command)...)
		const hint = "matched by prefix"
		if r.code != exitOK || strings.Contains(r.stderr, hint) != want || strings.Contains(r.stdout, hint) {
			t.Errorf("%s: got %+v, want a hint on stderr: %t", command, r, want)
		}
	}
}

func TestNoLeaderErrorNamesStatusAndStale(t *testing.T) {
	t.Parallel()
	node, _, endpoint, _ := serveFake(t, "127.0.0.1:0")
	node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
	sh := shell{t, strings.Join([]string{endpoint, loopback.FreeAddr(), loopback.FreeAddr()}, ",")}
	for command, hasStale := range map[string]bool{"list": true, "get a": true, "acquire a": false} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			text := sh.run(append(strings.Fields(command), "--rpc-timeout", responseTime.String())...).mustFail(t, exitFailed)
			expectContains(t, text, "there is no leader", `"semanode status"`)
			if strings.Contains(text, "semanode dev") || strings.Contains(text, "--stale") != hasStale {
				t.Errorf("wrong advice: %s", text)
			}
		})
	}
}
