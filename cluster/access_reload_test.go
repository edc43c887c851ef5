package cluster_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// An edit of one node's access file either revokes the token, or shows in the metrics and in another node's status.
func TestRevocationTakesEffectOrIsReported(t *testing.T) {
	const rules = "rules: [{who: [reader, worker], names: [billing/], rights: [read]}]\n"
	onlyReader := "identities:\n- {name: reader, tokens: [" + reader.Hash().String() + "]}\n"
	original := onlyReader + "- {name: worker, tokens: [" + worker.Hash().String() + "]}\n" + rules
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 2, func(c *cluster.Config) { c.AccessFile = writeAccessFile(t, original) })
		edited := s.follower()
		observer := s.connect(client.Config{Endpoints: []string{s.leader().GRPCAddr()}, Token: string(reader)})
		leaked := s.connect(client.Config{Endpoints: []string{edited.GRPCAddr()}, Token: string(worker)})
		for _, step := range []struct {
			name, file, warning string
			rejected            float64
			err                 error // of reading a free lock with the token
		}{
			{name: "identity deleted", file: onlyReader + rules, warning: "access file rejected", rejected: 1, err: sema.ErrUnauthenticated},
			{name: "edit undone", file: original, err: sema.ErrNotFound},
			{name: "typo", file: onlyReader + "- {name: worker, token: []}\n" + rules, warning: "may still work", rejected: 1, err: sema.ErrNotFound},
			{name: "wildcard", file: strings.Replace(original, "billing/", "billing/*", 1), warning: "not a wildcard", err: sema.ErrDenied},
			{name: "list emptied", file: onlyReader + "- {name: worker, tokens: []}\n" + rules, err: sema.ErrUnauthenticated},
		} {
			testutil.Must(t, os.WriteFile(s.cfgs[edited.ID()].AccessFile, []byte(step.file), 0o600))
			time.Sleep(2 * access.DefaultEvery)

			if _, err := leaked.Get(t.Context(), "billing/1"); !errors.Is(err, step.err) {
				t.Errorf("%s: got %v, want %v", step.name, err, step.err)
			}
			s.wantSum(step.rejected, "sema_access_file_rejected")
			if reasons := edited.Unready(); len(reasons) > 0 {
				t.Errorf("%s: the node is not ready: %v", step.name, reasons)
			}
			st, err := observer.Status(t.Context())
			testutil.Must(t, err)
			got := st.Nodes[0].Warnings + st.Nodes[1].Warnings
			if (got == "") != (step.warning == "") || !strings.Contains(got, step.warning) {
				t.Errorf("%s: got the warning %q, want %q", step.name, got, step.warning)
			}
			if strings.Contains(got, "worker") || strings.Contains(got, "billing") {
				t.Errorf("%s: the warning %q quotes the file", step.name, got)
			}
		}
	})
}

func TestMissingAccessFileKeepsRulesAndIsReported(t *testing.T) {
	rules := "identities:\n- {name: reader, tokens: [" + reader.Hash().String() + "]}\n" +
		"rules: [{who: [reader], names: [billing/], rights: [read]}]\n"
	simulate(t, func(t *testing.T) {
		logged := new(testutil.Buffer)
		file := writeAccessFile(t, rules)
		s := startWithMetrics(t, 1, func(c *cluster.Config) {
			c.AccessFile = file
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: logged})
		})
		c := s.connect(client.Config{Endpoints: []string{s.leader().GRPCAddr()}, Token: string(reader)})
		testutil.Must(t, os.Remove(file))
		time.Sleep(2 * access.DefaultEvery)

		for name, want := range map[string]error{"billing/1": sema.ErrNotFound, "other": sema.ErrDenied} {
			if _, err := c.Get(t.Context(), name); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
		st, err := c.Status(t.Context())
		testutil.Must(t, err)
		if got := st.Nodes[0].Warnings; !strings.Contains(got, "access file rejected") {
			t.Errorf("the status has the warning %q, want one about the access file", got)
		}
		if got := logged.String(); !strings.Contains(got, "keeping the previous rules") {
			t.Errorf("the log does not report the missing file:\n%s", got)
		}
	})
}

func TestNodeRestartsAfterARevocationAndReportsTheUndefinedName(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startWithMetrics(t, 1, func(c *cluster.Config) { c.AccessFile = teamAccessFile(t) })
		s.restartWith("n1", func(c *cluster.Config) {
			s.register(c)
			c.AccessFile = writeAccessFile(t, "identities: [{name: reader, tokens: ["+reader.Hash().String()+"]}]\n"+
				"rules: [{who: [reader, worker], names: [a/], rights: [read]}]\n")
		})
		s.wantSum(1, "sema_access_file_rejected")
		if _, err := s.clientAs(worker).Get(testContext(t), "a/1"); !errors.Is(err, sema.ErrUnauthenticated) {
			t.Errorf("with the deleted token: got %v, want ErrUnauthenticated", err)
		}
		st, err := s.clientAs(reader).Status(testContext(t))
		testutil.Must(t, err)
		if got := st.Nodes[0].Warnings; !strings.Contains(got, "access file rejected") {
			t.Errorf("the status has the warning %q, want one about the access file", got)
		}
	})
}
