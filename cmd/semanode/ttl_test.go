package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
)

// --ttl and --timeout set the same value, and a flag overrides the variables of both names.
func TestTTLFlagSetsTheTTL(t *testing.T) {
	t.Parallel()
	endpoints := startEmbeddedNode(t).GRPCAddr()
	for i, tc := range []struct {
		flags string
		env   map[string]string
		want  string
	}{
		{"", nil, "30s"},
		{"--ttl 1m", nil, "1m0s"},
		{"--timeout 1m", nil, "1m0s"},
		{"--ttl 1m --timeout 60s", nil, "1m0s"},
		{"", map[string]string{"SEMANODE_TTL": "2m"}, "2m0s"},
		{"", map[string]string{"SEMANODE_TIMEOUT": "2m"}, "2m0s"},
		{"", map[string]string{"SEMANODE_TTL": "2m", "SEMANODE_TIMEOUT": "120s"}, "2m0s"},
		{"--ttl 1m", map[string]string{"SEMANODE_TIMEOUT": "2m"}, "1m0s"},
		{"--ttl 1m", map[string]string{"SEMANODE_TIMEOUT": "soon"}, "1m0s"},
		{"--timeout 1m", map[string]string{"SEMANODE_TTL": "2m"}, "1m0s"},
	} {
		args := append([]string{"acquire", strconv.Itoa(i), "--endpoints", endpoints, "-o", "json"}, strings.Fields(tc.flags)...)
		var got infoJSON
		must(t, json.Unmarshal([]byte(runInProcess(t, tc.env, args...).mustSucceed(t)), &got))
		if got.Timeout != tc.want {
			t.Errorf("flags %q, environment %v: TTL is %s, want %s", tc.flags, tc.env, got.Timeout, tc.want)
		}
	}
}

// Every command with a TTL rejects conflicting values, and reports an invalid one under the name that was used.
func TestTTLFlagRejectsBadValues(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"acquire a FLAGS", "lock a FLAGS -- true", "lock FLAGS a -- true", "bench FLAGS"} {
		for _, tc := range []struct {
			flags string
			env   map[string]string
			want  string
		}{
			{"--ttl 1m --timeout 5s", nil, "--ttl 1m0s conflicts with --timeout 5s"},
			{"--timeout 5s --ttl 1m", nil, "--ttl 1m0s conflicts with --timeout 5s"},
			{"--ttl 30s --timeout 5s", nil, "--ttl 30s conflicts with --timeout 5s"},
			{"", map[string]string{"SEMANODE_TTL": "1m", "SEMANODE_TIMEOUT": "5s"}, "$SEMANODE_TTL, $SEMANODE_TIMEOUT"},
			{"--ttl 99ms", nil, `invalid ttl "99ms": want 100ms to 168h`},
			{"--timeout 99ms", nil, `invalid timeout "99ms": want 100ms to 168h`},
			{"", map[string]string{"SEMANODE_TTL": "99ms"}, `$SEMANODE_TTL: invalid ttl "99ms"`},
		} {
			args := strings.Fields(strings.Replace(command, "FLAGS", tc.flags, 1))
			expectContains(t, runInProcess(t, tc.env, args...).mustFail(t, exitUsage), tc.want)
		}
	}
}
