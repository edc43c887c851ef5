package main

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/load"
	"github.com/semanode/sema/transport"
)

// The output for answers that are rare.
func TestOutput(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 4, 4, 5, 6000, time.FixedZone("CET", 3600))
	noLeader := transport.ClusterStatus{ClusterID: "c1", Nodes: []transport.NodeStatus{
		{ID: "n1", RaftAddr: "h1:1", GRPCAddr: "h1:2", State: "candidate", Term: 7, CommitIndex: 9, AppliedIndex: 8,
			Room: transport.Room{State: 4, StateMost: 10, Waits: 1, WaitsMost: 100, DiskFree: 5, DiskNeeded: 6}},
		{ID: "n2", RaftAddr: "h2:1", State: "unreachable", Err: "connection refused"},
	}}
	twoLeaders := transport.ClusterStatus{ClusterID: "c1", Nodes: []transport.NodeStatus{
		{ID: "n1", State: "leader", Leader: true, Term: 7, CommitIndex: 9},
		{ID: "n2", State: "leader", Leader: true, Term: 8, CommitIndex: 6},
	}}
	mixed := transport.ClusterStatus{ClusterID: "c1", Nodes: []transport.NodeStatus{
		{ID: "n1", State: "follower", Access: "0123456789abcdef"}, {ID: "n2", State: "follower", Access: transport.AccessOpen}, {ID: "n3", State: "unreachable", Err: "gone"},
	}}
	ann := sema.Info{Status: sema.Acquired, Name: "a", Owner: "ann", Timeout: time.Second, Token: 8, Waiting: 1, ExpiresAt: at}
	ann.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 4, Weight: 2}, Holders: 2, Slots: "0,2", Fence: "8,7"})
	cleo := sema.Info{Name: "a", Owner: "cleo", Timeout: time.Second, Token: 7, ExpiresAt: at}
	cleo.SetSharing(sema.Sharing{Terms: sema.Terms{AtLeast: time.Minute}, Holders: 2, Finished: true, Slots: "1", Fence: "7"})
	for _, tc := range []struct {
		name       string
		print      func(p printer) error
		text, json string
	}{
		{
			"one node checks who calls and one does not",
			func(p printer) error { return p.status(mixed) },
			"cluster c1\n\n" +
				"ID  STATE        TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ACCESS            ERROR\n" +
				"n1  follower     0     0          0        -     -     -       -        -     0123456789abcdef  -\n" +
				"n2  follower     0     0          0        -     -     -       -        -     open              -\n" +
				"n3  unreachable  0     0          0        -     -     -       -        -     -                 gone\n",
			`{"clusterId":"c1","term":0,"commitIndex":0,"nodes":[` +
				`{"id":"n1","raftAddr":"","grpcAddr":"","leader":false,"state":"follower","term":0,"commitIndex":0,"appliedIndex":0,"access":"0123456789abcdef"},` +
				`{"id":"n2","raftAddr":"","grpcAddr":"","leader":false,"state":"follower","term":0,"commitIndex":0,"appliedIndex":0,"access":"open"},` +
				`{"id":"n3","raftAddr":"","grpcAddr":"","leader":false,"state":"unreachable","term":0,"commitIndex":0,"appliedIndex":0,"error":"gone"}],` +
				`"warnings":["access control can be bypassed: clients of n2 have full access to the cluster, because --access-file is set only on n1"]}` + "\n",
		},
		{
			"no hold",
			func(p printer) error {
				return p.info(sema.Info{Status: sema.ReleasedInTheMeanTime, Name: "a"})
			},
			"status:  RELEASED_IN_THE_MEAN_TIME\nname:    a\n",
			`{"status":"RELEASED_IN_THE_MEAN_TIME","name":"a","owner":"","timeout":"0s","waiting":0}` + "\n",
		},
		{
			"another time zone, and a name that HTML would not like",
			func(p printer) error {
				return p.info(sema.Info{Status: sema.Acquired, Name: "<a&b>", Owner: "ö", Timeout: 90 * time.Second, Token: 1<<63 + 1, CreatedAt: at})
			},
			"status:   ACQUIRED\nname:     <a&b>\nowner:    ö\ntimeout:  1m30s\ntoken:    9223372036854775809\ncreated:  2026-01-02T03:04:05Z\n",
			`{"status":"ACQUIRED","name":"<a&b>","owner":"ö","timeout":"1m30s","token":"9223372036854775809","createdAt":"2026-01-02T03:04:05.000006Z","waiting":0}` + "\n",
		},
		{
			"a hold with a line",
			func(p printer) error {
				return p.describe(description{info: sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "x", Timeout: time.Second, Token: 7, Waiting: 12},
					line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at}, {Position: 2, Owner: "carol", Since: at}}})
			},
			"status:          OWNED_BY_SOMEONE_ELSE\nname:            a\nowner:           x\ntimeout:         1s\nholder's token:  7\nwaiting:         12\n" +
				"  1.             bob, since 2026-01-02T03:04:05Z\n  2.             carol, since 2026-01-02T03:04:05Z\n",
			`{"status":"OWNED_BY_SOMEONE_ELSE","name":"a","owner":"x","timeout":"1s","holderToken":"7","waiting":12,"line":[` +
				`{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z"},{"position":2,"owner":"carol","since":"2026-01-02T03:04:05.000006Z"}]}` + "\n",
		},
		{
			"a measurement with all that can go wrong",
			func(p printer) error {
				return p.bench(benchJSON{load.Result{Mode: load.Handoff, Workers: 3, Rate: 0.5, Seconds: 1.5, Cycles: 3, CyclesPerSecond: 2, Samples: 1,
					P50Ms: 1.25, P99Ms: 2, MaxMs: 1234567, Errors: 2, ErrorTexts: []string{"x\ny"}, Unfinished: 4, UnfinishedOldestMs: 0.001}, 1, 0, false})
			},
			"mode:        handoff\nworkers:     3, sharing 1 client\nrate:        0.5 scheduled per second\ncycles:      3 in 1.5s\ncycles/s:    2.0\n" +
				"p50:         1.25 ms\np99:         2 ms\nmax:         1234567 ms\nerrors:      2\n  such as:   x; y\n" +
				"unfinished:  4, the oldest overdue by 0.001 ms; not included in the latency\n",
			`{"cyclesPerSecond":2,"p50Ms":1.25,"p99Ms":2,"maxMs":1234567,"errors":2,"workers":3,"mode":"handoff","rate":0.5,"seconds":1.5,"cycles":3,` +
				`"samples":1,"unfinished":4,"unfinishedOldestMs":0.001,"errorTexts":["x\ny"],"clients":1}` + "\n",
		},
		{
			"a list with a line",
			func(p printer) error {
				return p.list([]description{{info: sema.Info{Status: sema.OwnedBySomeoneElse, Name: "a", Owner: "x", Timeout: time.Second, Token: 7, Waiting: 1, ExpiresAt: at},
					line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at}}}})
			},
			"NAME  OWNER  TOKEN  TIMEOUT  EXPIRES               WAITING\n" +
				"a     x      7      1s       2026-01-02T03:04:05Z  1\n" +
				"  1.  bob    -      -        -                     since 2026-01-02T03:04:05Z\n",
			`{"semaphores":[{"status":"OWNED_BY_SOMEONE_ELSE","name":"a","owner":"x","timeout":"1s","holderToken":"7","expiresAt":"2026-01-02T03:04:05.000006Z","waiting":1,"line":[` +
				`{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z"}]}]}` + "\n",
		},
		{
			"several hold",
			func(p printer) error {
				return p.describe(description{info: ann, holders: []sema.Info{ann, cleo}, line: []sema.Ticket{{Position: 1, Owner: "bob", Since: at, Terms: sema.Terms{Shared: true}}}})
			},
			"status:   ACQUIRED\nname:     a\nowner:    ann\ntimeout:  1s\ntoken:    8\nterms:    2 of 4 permits\nslots:    0,2\nfence:    8,7\nexpires:  2026-01-02T03:04:05Z\n" +
				"holding:  2\n  8       ann, 2 of 4 permits, slots 0,2, until 2026-01-02T03:04:05Z\n  7       cleo, exclusive, slot 1, finished, kept until 2026-01-02T03:04:05Z\n" +
				"waiting:  1\n  1.      bob, since 2026-01-02T03:04:05Z, shared\n",
			`{"status":"ACQUIRED","name":"a","owner":"ann","timeout":"1s","token":"8","slots":[0,2],"fence":"8,7","expiresAt":"2026-01-02T03:04:05.000006Z","holding":2,"holders":[` +
				`{"owner":"ann","token":"8","timeout":"1s","weight":2,"permits":4,"slots":[0,2],"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"},` +
				`{"owner":"cleo","token":"7","timeout":"1s","weight":1,"permits":1,"atLeast":"1m0s","slots":[1],"finished":true,"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"}],` +
				`"waiting":1,"line":[{"position":1,"owner":"bob","since":"2026-01-02T03:04:05.000006Z","weight":1,"shared":true}]}` + "\n",
		},
		{
			"a list with several that hold one",
			func(p printer) error {
				return p.list([]description{{info: sema.Info{Name: "b", Owner: "x", Timeout: time.Second, Token: 9, ExpiresAt: at}}, {info: ann, holders: []sema.Info{ann}}})
			},
			"NAME   OWNER    TOKEN  TIMEOUT  EXPIRES               WAITING  TERMS           SLOTS\n" +
				"b      x        9      1s       2026-01-02T03:04:05Z  0        exclusive       0\n" +
				"a      ann      8      1s       2026-01-02T03:04:05Z  1        2 of 4 permits  0,2\n" +
				"  and  1 other  -      -        -                     -        -               -\n",
			`{"semaphores":[{"status":"Status(0)","name":"b","owner":"x","timeout":"1s","holderToken":"9","expiresAt":"2026-01-02T03:04:05.000006Z","waiting":0},` +
				`{"status":"ACQUIRED","name":"a","owner":"ann","timeout":"1s","token":"8","slots":[0,2],"fence":"8,7","expiresAt":"2026-01-02T03:04:05.000006Z","holding":2,"holders":[` +
				`{"owner":"ann","token":"8","timeout":"1s","weight":2,"permits":4,"slots":[0,2],"expiresAt":"2026-01-02T03:04:05.000006Z","createdAt":"0001-01-01T00:00:00Z","updatedAt":"0001-01-01T00:00:00Z"}],` +
				`"waiting":1}]}` + "\n",
		},
		{
			"no leader",
			func(p printer) error { return p.status(noLeader) },
			"cluster c1\n\n" +
				"ID  STATE        TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR\n" +
				"n1  candidate    7     9          8        h1:2  h1:1  40%     1%       full  -\n" +
				"n2  unreachable  0     0          0        -     h2:1  -       -        -     connection refused\n",
			`{"clusterId":"c1","term":0,"commitIndex":0,"nodes":[` +
				`{"id":"n1","raftAddr":"h1:1","grpcAddr":"h1:2","leader":false,"state":"candidate","term":7,"commitIndex":9,"appliedIndex":8,"room":{"stateBytes":4,"stateLimitBytes":10,"waiting":1,"waitingLimit":100,"diskFreeBytes":5,"diskNeededBytes":6}},` +
				`{"id":"n2","raftAddr":"h2:1","grpcAddr":"","leader":false,"state":"unreachable","term":0,"commitIndex":0,"appliedIndex":0,"error":"connection refused"}]}` + "\n",
		},
		{
			"being founded",
			func(p printer) error { return p.status(transport.ClusterStatus{}) },
			"cluster -\n\n" +
				"ID  STATE  TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR\n",
			`{"clusterId":"","term":0,"commitIndex":0,"nodes":[]}` + "\n",
		},
		{
			"two leaders, one of them deposed",
			func(p printer) error { return p.status(twoLeaders) },
			"cluster c1\n\n" +
				"ID  STATE   TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR\n" +
				"n1  leader  7     9          0        -     -     -       -        -     -\n" +
				"n2  leader  8     6          0        -     -     -       -        -     -\n",
			`{"clusterId":"c1","term":8,"commitIndex":6,"nodes":[` +
				`{"id":"n1","raftAddr":"","grpcAddr":"","leader":true,"state":"leader","term":7,"commitIndex":9,"appliedIndex":0},` +
				`{"id":"n2","raftAddr":"","grpcAddr":"","leader":true,"state":"leader","term":8,"commitIndex":6,"appliedIndex":0}]}` + "\n",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, format := range []struct {
				json bool
				want string
			}{{false, tc.text}, {true, tc.json}} {
				var out strings.Builder
				must(t, tc.print(printer{w: &out, json: format.json}))
				if out.String() != format.want {
					t.Errorf("printed\n%s, want\n%s", out.String(), format.want)
				}
			}
		})
	}
}

// If an answer cannot be written, the command fails.
func TestOutputThatFails(t *testing.T) {
	t.Parallel()
	info := sema.Info{Status: sema.Acquired, Name: "a", Token: 1}
	for _, json := range []bool{false, true} {
		p := printer{w: broken{}, json: json}
		for name, print := range map[string]func() error{
			"info":     func() error { return p.info(info) },
			"list":     func() error { return p.list([]description{{info: info}}) },
			"released": func() error { return p.released("a", 1, true) },
			"status":   func() error { return p.status(transport.ClusterStatus{}) },
		} {
			if err := print(); err == nil {
				t.Errorf("%s with json %v does not say that it failed", name, json)
			}
		}
	}
}

type broken struct{}

func (broken) Write([]byte) (int, error) { return 0, errDemo }
