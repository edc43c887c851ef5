package cluster_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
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
			{name: "identity deleted", file: onlyReader + rules, warning: "access file rejected", rejected: 1, err: sema.ErrNotFound},
			{name: "edit undone", file: original, err: sema.ErrNotFound},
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
