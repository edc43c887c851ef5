package helmcmd

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/quorum"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/core/accessmode"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// The tests describe pods and members with one word for each ordinal.
//
// A pod is "old" or "new", after its template hash, or "-" if it does not exist. The target's hash is "new". The suffix
// "!" marks a pod that is not ready, and "~" one that is terminating.
//
// A member is "up", "down", "joining" (a non-voter), "rejecting" (its access file), or "-" if there is none.
const (
	unreachable = "unreachable" // no node responds
	leaderless  = "leaderless"
	notQueried  = "not queried" // the test fails if the cluster is queried
)

const selector = "app.kubernetes.io/name=semanode,app.kubernetes.io/instance=my-sema"

func TestCheck(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, pods, members string
		replicas            int
		pass, fail          string // part of the reason
	}{
		{name: "first install or scale from zero", members: notQueried, replicas: 3, pass: "no pod is running"},
		{name: "scale from zero while the old pods terminate", pods: "old~ old~ old!~", members: notQueried, replicas: 3, pass: "no pod is running"},
		{name: "scale to zero", pods: "old old! old", members: notQueried, replicas: 0, pass: "stops all pods"},
		{name: "no restart in a degraded cluster", pods: "new! new new", members: notQueried, replicas: 3, pass: "restarts no pod"},
		{name: "healthy restart", pods: "old old old", members: "up up up", replicas: 3, pass: "keeps its majority"},
		{name: "restart that may repair the access file", pods: "old old old", members: "up rejecting rejecting", replicas: 3, pass: "keeps its majority"},

		{name: "scale up", pods: "new! new new", members: notQueried, replicas: 5, pass: "restarts no pod"},
		{name: "scale up and restart", pods: "old old old", members: "up up up", replicas: 5, pass: "keeps its majority"},
		{name: "new pods join before the restart", pods: "old! old old", members: "down up up", replicas: 5, pass: "keeps its majority"},
		{name: "one new pod does not make up for a broken one", pods: "old! old old", members: "down up up", replicas: 4, fail: "2 of 4 voters"},
		{name: "one to three and restart", pods: "old", members: "up", replicas: 3, pass: "keeps its majority"},

		{name: "five to three with five voters", pods: "new new new new new", members: "up up up up up", replicas: 3,
			fail: `"semanode remove my-sema-4" and "semanode remove my-sema-3"`},
		{name: "five to three with unready voters", pods: "new new new new! new!", members: "up up up down down", replicas: 3, fail: "semanode remove my-sema-3"},
		{name: "five to three after one removal", pods: "new new new new new!", members: "up up up up", replicas: 3, fail: `run "semanode remove my-sema-3";`},
		{name: "five to three with a non-voter", pods: "new new new new! new!", members: "up up up joining", replicas: 3, fail: "semanode remove my-sema-3"},
		{name: "five to three while removed pods crash", pods: "new new new new! new!", members: "up up up", replicas: 3, pass: "keeps its majority"},
		{name: "five to three while removed pods look ready", pods: "old old old old old", members: "up up up", replicas: 3, pass: "keeps its majority"},
		{name: "removed pods do not count", pods: "old! old old old old", members: "down up up", replicas: 3, fail: "1 of 3 voters"},
		{name: "restart of three pods with five voters", pods: "old old old", members: "up up up down down", replicas: 3, fail: "semanode remove my-sema-4"},
		{name: "three to one with three voters", pods: "new new new", members: "up up up", replicas: 1, fail: "semanode remove my-sema-1"},
		{name: "three to one after the removals", pods: "old old! old!", members: "up", replicas: 1, pass: "single node"},

		{name: "lowest of three unready", pods: "old! old old", members: "down up up", replicas: 3,
			fail: "the restart of my-sema-2 would leave 1 of 3 voters healthy, and a majority needs 2: my-sema-0 is unreachable"},
		{name: "middle of three unready", pods: "old old! old", members: "up down up", replicas: 3, fail: "restart of my-sema-2"},
		{name: "highest of three unready, and so replaced first", pods: "old old old!", members: "up up down", replicas: 3, pass: "keeps its majority"},
		{name: "highest of three down, but still marked ready", pods: "old old new", members: "up up down", replicas: 3, fail: "restart of my-sema-1"},
		{name: "unready pod that the cluster reaches", pods: "old! old old", members: "up up up", replicas: 3, fail: "my-sema-0 is not ready"},
		{name: "ready pod that the cluster does not reach", pods: "old old old", members: "down up up", replicas: 3, fail: "my-sema-0 is unreachable"},
		{name: "missing pod", pods: "- old old", members: "up up up", replicas: 3, fail: "my-sema-0 has no pod"},
		{name: "one of five unready", pods: "old! old old old old", members: "down up up up up", replicas: 5, pass: "keeps its majority"},
		{name: "two of five unready", pods: "old! old! old old old", members: "down down up up up", replicas: 5, fail: "2 of 5 voters"},
		{name: "lost volume not yet replaced", pods: "old! old old", members: "joining up up", replicas: 3, fail: "1 of 2 voters"},

		{name: "terminating pod", pods: "old~ old old", members: "up up up", replicas: 3, fail: "my-sema-0 is terminating"},
		{name: "only a terminating pod is outdated", pods: "old~ new new", members: notQueried, replicas: 3, pass: "restarts no pod"},
		{name: "terminating voter would not return", pods: "new new new new~", members: "up up up up", replicas: 3, fail: "semanode remove my-sema-3"},
		{name: "removed pods are terminating", pods: "old old old old!~ old!~", members: "up up up", replicas: 3, pass: "keeps its majority"},

		{name: "rollback of the broken pod", pods: "new new old!", members: "up up down", replicas: 3, pass: "keeps its majority"},
		{name: "rollback with an unreachable cluster", pods: "new new old!", members: unreachable, replicas: 3, pass: "only pods that are not ready"},
		{name: "rollback with a forgotten member", pods: "new new old!", members: "up up down joining", replicas: 3, pass: "keeps its majority"},
		{name: "rollback of a ready pod above the broken one", pods: "new old! old", members: "up down up", replicas: 3, fail: "restart of my-sema-2"},
		{name: "unready pod that the majority needs", pods: "new! new old!", members: "down up up", replicas: 3, fail: "restart of my-sema-2"},

		{name: "all unready and unreachable", pods: "old! old! old!", members: unreachable, replicas: 3, pass: "no majority to lose"},
		{name: "all unready without a leader", pods: "old! old! old!", members: leaderless, replicas: 3, pass: "no majority to lose"},
		{name: "all unready and scaled down", pods: "old! old! old! old! old!", members: leaderless, replicas: 3, fail: "cannot determine"},
		{name: "broken probe in a healthy cluster", pods: "old! old! old!", members: "up up up", replicas: 3, pass: "keeps its majority"},
		{name: "broken probe in a degraded cluster", pods: "old! old! old!", members: "down up up", replicas: 3, fail: "1 of 3 voters"},

		{name: "single node", pods: "old", members: notQueried, replicas: 1, pass: "single node"},
		{name: "two nodes", pods: "old old", members: "up up", replicas: 2, fail: "set replicas to 3"},
		{name: "one to two and restart", pods: "old", members: "up", replicas: 2, fail: "set replicas to 3"},
		{name: "two to three and restart", pods: "old old", members: "up up", replicas: 3, pass: "keeps its majority"},

		{name: "unreachable cluster", pods: "old old old", members: unreachable, replicas: 3, fail: "connection refused"},
		{name: "no leader", pods: "old old old", members: leaderless, replicas: 3, fail: "can reach a leader"},
		{name: "scale down with an unreachable cluster", pods: "new new new new! new!", members: unreachable, replicas: 3, fail: "cannot determine"},
		{name: "endpoints of another cluster", pods: "old old old", members: "- up up", replicas: 3, fail: "no member of that name"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := checker{api: servePods(t, podsJSON(tc.pods, "uid")), query: fakeCluster(t, tc.members)}
			want := target{replicas: tc.replicas, templateHash: "new"}
			reason, err := c.run(t.Context(), want, "")
			if tc.fail == "" {
				if err != nil || !strings.Contains(reason, tc.pass) {
					t.Fatalf("got %q, %v; want a pass with %q", reason, err, tc.pass)
				}
				return
			}
			expectFailure(t, err, tc.fail)
			if _, err := c.run(t.Context(), want, codeIn(t, err)); err != nil {
				t.Errorf("with the override: %v", err)
			}
		})
	}
}

func TestOverrideAppliesToOneUpgrade(t *testing.T) {
	t.Parallel()
	run := func(pods, uid string, want target, override string) error {
		c := checker{api: servePods(t, podsJSON(pods, uid)), query: fakeCluster(t, unreachable)}
		_, err := c.run(t.Context(), want, override)
		return err
	}
	code := codeIn(t, run("old! old old", "a", target{replicas: 3, templateHash: "new"}, ""))
	if err := run("old old! old", "a", target{replicas: 3, templateHash: "new"}, code); err != nil {
		t.Errorf("a change of readiness invalidated the override: %v", err)
	}
	for name, err := range map[string]error{
		"another template":                  run("old! old old", "a", target{replicas: 3, templateHash: "newer"}, code),
		"other replicas":                    run("old! old old", "a", target{replicas: 2, templateHash: "new"}, code),
		"the same upgrade after a rollback": run("old! old old", "b", target{replicas: 3, templateHash: "new"}, code),
	} {
		t.Run(name, func(t *testing.T) { expectFailure(t, err, "belongs to another upgrade") })
	}
}

func TestInitialMembersCannotChange(t *testing.T) {
	t.Parallel()
	run := func(pods, members string, initialMembers int) error {
		c := checker{api: servePods(t, podsJSON(pods, "uid")), query: fakeCluster(t, members)}
		_, err := c.run(t.Context(), target{replicas: 3, templateHash: "new", initialMembers: initialMembers}, "")
		return err
	}
	testutil.Must(t, run("old old old", "up up up", 3))
	testutil.Must(t, run("old! old! old!", unreachable, 1)) // pods that cannot start may have the wrong number
	err := run("old! old old", notQueried, 1)
	expectFailure(t, err, "initialMembers cannot change from 3 to 1")
	if strings.Contains(err.Error(), "override") {
		t.Errorf("the error offers an override: %v", err)
	}
}

func TestAPIFailureStopsTheUpgrade(t *testing.T) {
	t.Parallel()
	forbidden := serveAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"kind":"Status","message":"pods is forbidden"}`, http.StatusForbidden)
	})
	down := servePods(t, "")
	down.host, down.port, _ = net.SplitHostPort(loopback.FreeAddr())
	unmounted := servePods(t, "")
	unmounted.accountDir = t.TempDir()
	for want, api := range map[string]apiServer{
		"403 Forbidden: pods is forbidden":    forbidden,
		"no response from the Kubernetes API": down,
		"service account":                     unmounted,
		"run this command in a pod":           {},
		"invalid response":                    servePods(t, "<html>"),
		"not a list of pods":                  servePods(t, "{}"),
		"two StatefulSets":                    servePods(t, strings.ReplaceAll(podsJSON("old old", "uid"), "my-sema-1", "other-1")),
	} {
		t.Run(want, func(t *testing.T) {
			c := checker{api: api, query: fakeCluster(t, notQueried)}
			_, err := c.run(t.Context(), target{replicas: 3, templateHash: "new"}, "")
			expectFailure(t, err, want)
			code := codeIn(t, err)
			if _, err := c.run(t.Context(), target{replicas: 3, templateHash: "new"}, code); err != nil {
				t.Errorf("with the override: %v", err)
			}
			_, err = c.run(t.Context(), target{replicas: 3, templateHash: "newer"}, code)
			expectFailure(t, err, "belongs to another upgrade")
		})
	}
}

func TestAPIRequestIsRetried(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var requests atomic.Int32
	api := serveAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, podsJSON("new", "uid"))
	})
	if pods, err := api.awaitPods(t.Context(), testutil.Timeout); err != nil || len(pods) != 1 {
		t.Errorf("got %v, %v; want one pod", pods, err)
	}
}

// A first install has no certificates yet, so the command reads them only if it queries the cluster.
func TestCommand(t *testing.T) {
	run := func(pods string, args ...string) (string, error) {
		api := servePods(t, podsJSON(pods, "uid"))
		t.Setenv("KUBERNETES_SERVICE_HOST", api.host)
		t.Setenv("KUBERNETES_SERVICE_PORT", api.port)
		var out strings.Builder
		cmd := New()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(append([]string{"--selector", selector, "--template-hash", "new", "--service-account-dir", api.accountDir,
			"--endpoints", loopback.FreeAddr(), "--tls-ca", filepath.Join(api.accountDir, "missing.pem"), "--rpc-timeout", "1m"}, args...))
		err := cmd.ExecuteContext(t.Context())
		return out.String(), err
	}
	if out, err := run("", "--replicas", "3", "--override", ""); err != nil || out != "the upgrade may proceed: no pod is running\n" {
		t.Errorf("first install: got %q, %v", out, err)
	}
	_, err := run("old old old", "--replicas", "3")
	expectFailure(t, err, "missing.pem")
	if exit.Code(err) != exit.Failure {
		t.Errorf("got exit code %d, want 1", exit.Code(err))
	}
	for _, args := range [][]string{{}, {"--replicas", "-1"}, {"--replicas", "3", "--selector", ""}, {"--replicas", "3", "--template-hash", ""}} {
		if _, err := run("", args...); exit.Code(err) != exit.Usage {
			t.Errorf("%q: got %v, want a usage error", args, err)
		}
	}
}

func FuzzDecodePods(tf *testing.F) {
	f := fuzz.New(tf, 5_000)
	f.Add([]byte(podsJSON("old new! old~", "uid")))
	f.Fuzz(func(t *testing.T, body []byte) {
		pods, _ := decodePods(body)
		for i, p := range pods {
			if p.ordinal < 0 || p.set != pods[0].set || p.ordinal < pods[max(i-1, 0)].ordinal {
				t.Errorf("got %+v, want the sorted pods of one StatefulSet", pods)
			}
		}
	})
}

func expectFailure(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

// codeIn returns the override with which the error must end.
func codeIn(t *testing.T, err error) string {
	t.Helper()
	match := regexp.MustCompile(`--set upgradeCheck\.override=(skip-[0-9a-f]{10})$`).FindStringSubmatch(fmt.Sprint(err))
	if match == nil {
		t.Fatalf("got %v, want an error that ends with an override", err)
	}
	return match[1]
}

// podsJSON returns a PodList with the described pods in reverse order, and the pod of a Job.
func podsJSON(description, uid string) string {
	type object = map[string]any
	items := []object{{"metadata": object{"name": "my-sema-upgrade-check-27456"}}}
	for ordinal, word := range strings.Fields(description) {
		if word == "-" {
			continue
		}
		name := fmt.Sprint("my-sema-", ordinal)
		metadata := object{
			"name":        name,
			"uid":         fmt.Sprint(uid, ordinal),
			"labels":      object{"statefulset.kubernetes.io/pod-name": name},
			"annotations": object{"semanode.io/template-hash": strings.TrimRight(word, "!~"), "semanode.io/initial-members": "3"},
		}
		if strings.Contains(word, "~") {
			metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
		}
		ready := "True"
		if strings.Contains(word, "!") {
			ready = "False"
		}
		conditions := []object{{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}}
		items = append([]object{{"metadata": metadata, "status": object{"conditions": conditions}}}, items...)
	}
	text, _ := json.Marshal(object{"kind": "PodList", "items": items}) // cannot fail for strings and maps
	return string(text)
}

func servePods(t *testing.T, body string) apiServer {
	return serveAPI(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
}

// serveAPI starts an API server that accepts only the request for the release's pods.
func serveAPI(t *testing.T, respond http.HandlerFunc) apiServer {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got := []string{r.Method, r.URL.Path, r.FormValue("labelSelector"), r.Header.Get("Authorization")}
		if strings.Join(got, " ") != "GET /api/v1/namespaces/locks/pods "+selector+" Bearer secret" {
			t.Errorf("unexpected request %q", got)
		}
		respond(w, r)
	}))
	t.Cleanup(server.Close)
	api := apiServer{accountDir: t.TempDir(), selector: selector, timeout: testutil.Timeout}
	api.host, api.port, _ = net.SplitHostPort(server.Listener.Addr().String())
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"namespace": "locks", "token": "secret\n", "ca.crt": string(ca)} {
		testutil.Must(t, os.WriteFile(filepath.Join(api.accountDir, name), []byte(text), 0o600))
	}
	return api
}

// fakeCluster returns a query for the described members. The first one that is up is the leader.
func fakeCluster(t *testing.T, description string) func(context.Context) (quorum.Sample, error) {
	return func(context.Context) (quorum.Sample, error) {
		st := sema.ClusterStatus{ClusterID: "c"}
		switch description {
		case notQueried:
			t.Error("the cluster was queried")
			return quorum.Sample{}, errors.New(notQueried)
		case unreachable:
			return quorum.Sample{}, errors.New("connection refused")
		}
		for ordinal, word := range strings.Fields(description) {
			n := sema.NodeStatus{ID: fmt.Sprint("my-sema-", ordinal), Voter: word != "joining", State: "follower", Term: 2,
				MaxLevel: fsm.Level, CommitIndex: 9, AppliedIndex: 9}
			n.Member = n.ID
			n.Level = 6
			switch {
			case word == "-":
				continue
			case word == "rejecting":
				n.Warnings = accessmode.FileRejected
			case word == "down":
				n.Err = "connection refused"
			case word == "up" && !st.HasLeader():
				n.Leader = true
				n.State = "leader"
			}
			st.Nodes = append(st.Nodes, n)
		}
		return quorum.Sample{Status: st, Views: []rpcclient.View{{Endpoint: "sema:7362", Status: st}}}, nil
	}
}
