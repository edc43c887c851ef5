//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/jwttest"
)

var issuerKey = jwttest.NewKey("first")

// issuerFiles returns an access file that admits the JWTs of issuerKey, and the file with that key.
func issuerFiles(t *testing.T) (accessFile, keysFile string) {
	dir := t.TempDir()
	accessFile = filepath.Join(dir, "access.yaml")
	keysFile = filepath.Join(dir, "keys.json")
	must(t, jwttest.Replace(keysFile, jwttest.KeySet(issuerKey)))
	must(t, jwttest.Replace(accessFile, jwttest.Issuers(keysFile)+"identities: [{name: billing, "+jwttest.Subjects+"}]\n"+
		`rules: [{who: [billing], names: [""], rights: [read, acquire]}]`+"\n"))
	return accessFile, keysFile
}

func tokenFileWith(t *testing.T, token string) string {
	path := filepath.Join(t.TempDir(), "token")
	must(t, jwttest.Replace(path, token))
	return path
}

// rotatingTokenFile returns a file whose short-lived JWT is replaced until stop is called or the test ends.
func rotatingTokenFile(t *testing.T) (path string, stop func()) {
	const lifetime = 8 * time.Second
	path = tokenFileWith(t, issuerKey.AcceptedFor(lifetime))
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for ticks := time.Tick(time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				if err := jwttest.Replace(path, issuerKey.AcceptedFor(lifetime)); err != nil {
					t.Error(err)
				}
			}
		}
	})
	return path, stop
}

// awaitExpiry waits until a node rejects the present JWT of a file.
func awaitExpiry(t *testing.T, endpoint, tokenFile string) {
	token, err := os.ReadFile(tokenFile)
	must(t, err)
	c, err := client.New(client.Config{Endpoints: []string{endpoint}, Token: string(token)})
	must(t, err)
	defer c.Close()
	testutil.Until(t, "the JWT has expired", func() bool {
		_, err := c.Get(t.Context(), "free")
		return errors.Is(err, sema.ErrUnauthenticated)
	})
}

func TestGatewayAndWatchFollowTheTokenFile(t *testing.T) {
	t.Parallel()
	accessFile, _ := issuerFiles(t)
	endpoint := startEmbeddedNode(t, func(c *cluster.Config) { c.AccessFile = accessFile }).GRPCAddr()
	tokenFile, stopRotating := rotatingTokenFile(t)
	watch := start(t, "watch", "--endpoints", endpoint, "--token-file", tokenFile)
	_, addr := startGateway(t, nil, endpoint, "--token-file", tokenFile)
	redis := dialGateway(t, addr)
	redis.want("+OK", "SET before-expiry worker NX PX 3600000")
	watch.waitForStdout("before-expiry")

	awaitExpiry(t, endpoint, tokenFile)
	redis.want(":1", "PEXPIRE before-expiry 3600000")
	redis.want("+OK", "SET after-expiry worker NX PX 3600000")
	watch.waitForStdout("after-expiry")

	stopRotating()
	expectContains(t, watch.result().stderr, "the JWT expired at")
	awaitExpiry(t, endpoint, tokenFile)
	expectContains(t, redis.do("PEXPIRE before-expiry 3600000"), "the JWT expired at")
}

func TestNodeRestartsWhileItsIssuerIsDown(t *testing.T) {
	t.Parallel()
	testutil.Slow(t)
	accessFile, keysFile := issuerFiles(t)
	endpoint := loopback.FreeAddr()
	args := serveArgs(t, "--access-file", accessFile, "--grpc-addr", endpoint)
	status := []string{"status", "--endpoints", endpoint, "--token-file", tokenFileWith(t, "\uFEFF"+issuerKey.Sign(nil)+"\r\n")}
	node := start(t, args...)
	node.waitForStdout("is ready")
	node.waitForStderr("loaded the keys")
	semanode(t, status...).mustSucceed(t)
	node.stop()

	must(t, os.Remove(keysFile))
	node = start(t, args...)
	node.waitForStdout("is ready")
	node.waitForStderr("cannot update the keys")
	r := semanode(t, status...)
	expectContains(t, r.stdout+r.stderr, "cannot update the keys of an issuer")
}

// A node that has not joined a cluster has no record, and would not restart with other files in its data directory.
func TestNodeSavesNoKeysBeforeItHasJoined(t *testing.T) {
	t.Parallel()
	testutil.Slow(t)
	accessFile, _ := issuerFiles(t)
	dir := dataDir(t)
	node := start(t, "serve", "--id", "n2", "--data-dir", dir, "--raft-addr", loopback.FreeAddr(), "--grpc-addr", "127.0.0.1:0",
		"--join", loopback.FreeAddr(), "--access-file", accessFile)
	node.waitForStderr("join")
	node.stop()
	if _, err := os.Stat(filepath.Join(dir, "issuer-keys")); err == nil {
		t.Error("the node has saved keys")
	}
}

func TestConfigCheckFetchesNoKeys(t *testing.T) {
	t.Parallel()
	accessFile, keysFile := issuerFiles(t)
	must(t, os.Remove(keysFile))
	config := fmt.Sprintf("id: n1\ndata-dir: %q\nraft-addr: %[2]s\ngrpc-addr: 127.0.0.1:0\npeers: n1=%[2]s\naccess-file: %[3]q\n",
		dataDir(t), loopback.FreeAddr(), accessFile)
	semanode(t, "config", "check", configFile(t, config)).mustSucceed(t)
}

func TestMisplacedJWTIsRefusedAndHidden(t *testing.T) {
	t.Parallel()
	token := issuerKey.Sign(nil)
	for _, args := range [][]string{{"acquire", token}, {"get", "job", "--token-file", token}, {"get", "job", "--endpoints", token}} {
		if text := semanode(t, args...).mustFail(t, exitUsage); strings.Contains(text, "eyJ") || !strings.Contains(text, "an access token") {
			t.Errorf("%s: got %s", args[0], text)
		}
	}
}

func TestNameMayContainTheApplicationsOwnJWT(t *testing.T) {
	t.Parallel()
	name := "refresh-lock:" + jwttest.ApplicationKey.Sign(nil)
	semanode(t, "lock", name, "--endpoints", startEmbeddedNode(t).GRPCAddr(), "--", "true").mustSucceed(t)
}
