package browsertest_test

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/jwttest"
)

func TestCommandActsWithThePermissionsOfItsJWT(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		testutil.Must(t, jwttest.Replace(path, text))
		return path
	}
	key := jwttest.NewKey("first")
	issuers := jwttest.Issuers(write("keys.json", jwttest.KeySet(key)))
	c := startNodes(t, 1, write("access.yaml", issuers+"identities: [{name: team, "+jwttest.Subjects+"}]\n"+
		`rules: [{who: [team], names: ["team/"], rights: [read, force]}]`))
	c.hold(c.client(0), "team/a", "alice")
	c.waitForAll("migration", "team/a", "secret/b", "team/c")

	tokenFile := write("token", key.AcceptedFor(time.Hour))
	address, _ := runUI(t, exec.Command(executable(t), "ui", "--no-browser", "--endpoints", c.all[0].GRPCAddr(), "--token-file", tokenFile))
	p := open(t, address)
	p.shows("#connection.live", "Live")
	p.press(row("team/a") + " button")
	p.shows(details("team/a")+" .line", "migration", "also needs (hidden), team/c")
	p.shows("#restricted:not([hidden])", "You may read only some names.")
	p.lacks("secret/")

	p.press(details("team/a") + " .danger")
	p.press("#release-confirm")
	p.shows("#outcomes", "Done", "It is now held by “migration”.")

	write("token", key.AcceptedFor(-time.Minute))
	p.shows("#notices", "rejects the credentials")
	write("token", key.AcceptedFor(time.Hour))
	p.hasTotals("2 0 0 0")
	p.shows("#connection.live", "Live")
}
