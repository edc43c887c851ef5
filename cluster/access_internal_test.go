package cluster

import (
	"bytes"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/capacity"
	"github.com/semanode/sema/internal/core/accessmode"
)

// A difference in access modes is logged when it changes, and then once a day while it lasts.
func TestAccessLogRateLimitsWarnings(t *testing.T) {
	t.Parallel()
	const file, other = "0123456789abcdef", "fedcba9876543210"
	var log accessLog
	now := time.Now()
	for _, step := range []struct {
		what  string
		after time.Duration
		known map[string]string
		want  string // words of the expected log line; "" if none is expected
	}{
		{"no node checks", 0, map[string]string{"n1": accessmode.Open, "n2": accessmode.Open}, ""},
		{"the mode of one is unknown", 0, map[string]string{"n1": file, "n2": "", "n3": accessmode.None}, ""},
		{"one is open", 0, map[string]string{"n1": file, "n2": accessmode.Open}, "[WARN]  access control can be bypassed: node=n2 lacks=--access-file others=n1"},
		{"unchanged", 23 * time.Hour, map[string]string{"n1": file, "n2": accessmode.Open}, ""},
		{"unchanged for a day", time.Hour, map[string]string{"n1": file, "n2": accessmode.Open}, "[WARN]  access control can be bypassed: node=n2"},
		{"a second weaker node", time.Second, map[string]string{"n1": file, "n2": accessmode.Open, "n3": accessmode.Certificate}, "node=\"n2, n3\""},
		{"all fixed", time.Second, map[string]string{"n1": file, "n2": file, "n3": file}, "[INFO]  access control is no longer bypassed"},
		{"no file, and no certificate on one", time.Second, map[string]string{"n1": accessmode.Certificate, "n2": accessmode.Open}, "[WARN] node=n2 lacks=--tls-client-ca others=n1"},
		{"no certificate on any", time.Second, map[string]string{"n1": accessmode.Open, "n2": accessmode.Open}, "no longer"},
		{"another file on one", time.Hour, map[string]string{"n1": file, "n2": other}, ""},
		{"rolled out within the grace period", 9 * time.Minute, map[string]string{"n1": other, "n2": other}, ""},
		{"another file again", time.Hour, map[string]string{"n1": file, "n2": other}, ""},
		{"different beyond the grace period", 10 * time.Minute, map[string]string{"n1": file, "n2": other}, "[WARN]  nodes have different access files n1=" + file + " n2=" + other},
		{"still different", time.Hour, map[string]string{"n1": file, "n2": other}, ""},
	} {
		now = now.Add(step.after)
		var out bytes.Buffer
		log.report(hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true}), now, step.known)
		if lines := strings.Count(out.String(), "\n"); lines > 1 || (lines == 0) != (step.want == "") {
			t.Errorf("%s: got log %q, want %q", step.what, out.String(), step.want)
		}
		for word := range strings.FieldsSeq(step.want) {
			if !strings.Contains(out.String(), word) {
				t.Errorf("%s: want %s in %q", step.what, word, out.String())
			}
		}
	}
}

// A leader forgets the access mode of a member that stops responding or was removed.
func TestAccessByMemberForgetsUnreachableMembers(t *testing.T) {
	t.Parallel()
	var a accessByMember
	members := []raft.Server{{ID: "n1"}, {ID: "n2"}}
	a.setFromLeader(map[string]string{"n1": "open", "n2": "open", "n3": "open"})
	a.recordPoll("n1", "", true) // downgraded to a version that reports no access mode
	for range capacity.MaxMissedPolls - 1 {
		a.recordPoll("n2", "", false)
	}
	if got := a.of(members); !maps.Equal(got, map[string]string{"n1": "", "n2": "open"}) {
		t.Errorf("got %v, want both members", got)
	}
	a.recordPoll("n2", "", false)
	if got := a.of(members); !maps.Equal(got, map[string]string{"n1": ""}) {
		t.Errorf("got %v, want the unreachable member omitted", got)
	}
	if len(a.members) != 2 {
		t.Errorf("stored %v, want the removed member deleted", a.members)
	}
}
