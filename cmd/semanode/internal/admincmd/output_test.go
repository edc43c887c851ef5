package admincmd

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/core/accessmode"
	"github.com/semanode/sema/internal/testkit/load"
	"github.com/semanode/sema/internal/testutil"
)

// These results are hard to produce with a real cluster.
func TestPrintStatusAndBenchAsTextAndJSON(t *testing.T) {
	t.Parallel()
	noLeader := sema.ClusterStatus{ClusterID: "c1", Nodes: []sema.NodeStatus{
		{ID: "n1", RaftAddr: "h1:1", GRPCAddr: "h1:2", State: "candidate", Term: 7, CommitIndex: 9, AppliedIndex: 8,
			Room: sema.Room{State: 4, StateMost: 10, Waits: 1, WaitsMost: 100, DiskFree: 5, DiskNeeded: 6}},
		{ID: "n2", RaftAddr: "h2:1", State: "unreachable", Err: "connection refused"},
	}}
	twoLeaders := sema.ClusterStatus{ClusterID: "c1", Nodes: []sema.NodeStatus{
		{ID: "n1", State: "leader", Leader: true, Term: 7, CommitIndex: 9},
		{ID: "n2", State: "leader", Leader: true, Term: 8, CommitIndex: 6},
	}}
	mixed := sema.ClusterStatus{ClusterID: "c1", Nodes: []sema.NodeStatus{
		{ID: "n1", State: "follower", Access: "0123456789abcdef"}, {ID: "n2", State: "follower", Access: accessmode.Open}, {ID: "n3", State: "unreachable", Err: "gone"},
	}}
	for _, tc := range []struct {
		name       string
		print      func(p output.Printer) error
		text, json string
	}{
		{
			"access control differs between nodes",
			func(p output.Printer) error {
				return printStatus(p, mixed, deadlockReport{Unknown: "why"}, nil, output.Wide)
			},
			"cluster c1\n\n" +
				"ID  STATE        TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ACCESS            ERROR  VERSION  SUPPORTS\n" +
				"n1  follower     0     0          0        -     -     -       -        -     0123456789abcdef  -      unknown  unknown\n" +
				"n2  follower     0     0          0        -     -     -       -        -     open              -      unknown  unknown\n" +
				"n3  unreachable  0     0          0        -     -     -       -        -     -                 gone   unknown  unknown\n" +
				"\nfeature level: unknown\ndeadlocks: unknown: why\n",
			`{"clusterId":"c1","term":0,"commitIndex":0,"nodes":[` +
				`{"id":"n1","raftAddr":"","grpcAddr":"","leader":false,"state":"follower","term":0,"commitIndex":0,"appliedIndex":0,"access":"0123456789abcdef"},` +
				`{"id":"n2","raftAddr":"","grpcAddr":"","leader":false,"state":"follower","term":0,"commitIndex":0,"appliedIndex":0,"access":"open"},` +
				`{"id":"n3","raftAddr":"","grpcAddr":"","leader":false,"state":"unreachable","term":0,"commitIndex":0,"appliedIndex":0,"error":"gone"}],` +
				`"warnings":["access control can be bypassed: clients of n2 have full access to the cluster, because --access-file is set only on n1"],"deadlocksUnknown":"why"}` + "\n",
		},
		{
			"benchmark with errors and unfinished cycles",
			func(p output.Printer) error {
				return printBench(p, benchJSON{load.Result{Mode: load.Handoff, Workers: 3, Rate: 0.5, Seconds: 1.5, Cycles: 3, CyclesPerSecond: 2, Samples: 1,
					P50Ms: 1.25, P99Ms: 2, MaxMs: 1234567, Errors: 2, ErrorTexts: []string{"x\ny"}, Unfinished: 4, UnfinishedOldestMs: 0.001}, 1, 0, false})
			},
			"mode:        handoff\nworkers:     3, sharing 1 client\nrate:        0.5 scheduled per second\ncycles:      3 in 1.5s\ncycles/s:    2.0\n" +
				"p50:         1.25 ms\np99:         2 ms\nmax:         1234567 ms\nerrors:      2\n  such as:   x; y\n" +
				"unfinished:  4, the oldest overdue by 0.001 ms; not included in the latency\n",
			`{"cyclesPerSecond":2,"p50Ms":1.25,"p99Ms":2,"maxMs":1234567,"errors":2,"workers":3,"mode":"handoff","rate":0.5,"seconds":1.5,"cycles":3,` +
				`"samples":1,"unfinished":4,"unfinishedOldestMs":0.001,"errorTexts":["x\ny"],"clients":1}` + "\n",
		},
		{
			"no leader",
			func(p output.Printer) error {
				return printStatus(p, noLeader, deadlockReport{Unknown: "why"}, nil, output.Wide)
			},
			"cluster c1\n\n" +
				"ID  STATE        TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR               VERSION  SUPPORTS\n" +
				"n1  candidate    7     9          8        h1:2  h1:1  40%     1%       full  -                   unknown  unknown\n" +
				"n2  unreachable  0     0          0        -     h2:1  -       -        -     connection refused  unknown  unknown\n" +
				"\nfeature level: unknown\ndeadlocks: unknown: why\n",
			`{"clusterId":"c1","term":0,"commitIndex":0,"nodes":[` +
				`{"id":"n1","raftAddr":"h1:1","grpcAddr":"h1:2","leader":false,"state":"candidate","term":7,"commitIndex":9,"appliedIndex":8,"room":{"stateBytes":4,"stateLimitBytes":10,"waiting":1,"waitingLimit":100,"diskFreeBytes":5,"diskNeededBytes":6}},` +
				`{"id":"n2","raftAddr":"h2:1","grpcAddr":"","leader":false,"state":"unreachable","term":0,"commitIndex":0,"appliedIndex":0,"error":"connection refused"}],"deadlocksUnknown":"why"}` + "\n",
		},
		{
			"bootstrapping",
			func(p output.Printer) error {
				return printStatus(p, sema.ClusterStatus{}, deadlockReport{Unknown: "why"}, nil, output.Wide)
			},
			"cluster -\n\n" +
				"ID  STATE  TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR  VERSION  SUPPORTS\n" +
				"\nfeature level: unknown\ndeadlocks: unknown: why\n",
			`{"clusterId":"","term":0,"commitIndex":0,"nodes":[],"deadlocksUnknown":"why"}` + "\n",
		},
		{
			"two leaders, one of them deposed",
			func(p output.Printer) error {
				return printStatus(p, twoLeaders, deadlockReport{Unknown: "why"}, nil, output.Wide)
			},
			"cluster c1\n\n" +
				"ID  STATE   TERM  COMMITTED  APPLIED  GRPC  RAFT  MEMORY  WAITING  DISK  ERROR  VERSION  SUPPORTS\n" +
				"n1  leader  7     9          0        -     -     -       -        -     -      unknown  unknown\n" +
				"n2  leader  8     6          0        -     -     -       -        -     -      unknown  unknown\n" +
				"\nfeature level: unknown\ndeadlocks: unknown: why\n",
			`{"clusterId":"c1","term":8,"commitIndex":6,"nodes":[` +
				`{"id":"n1","raftAddr":"","grpcAddr":"","leader":true,"state":"leader","term":7,"commitIndex":9,"appliedIndex":0},` +
				`{"id":"n2","raftAddr":"","grpcAddr":"","leader":true,"state":"leader","term":8,"commitIndex":6,"appliedIndex":0}],"deadlocksUnknown":"why"}` + "\n",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, format := range []struct {
				json bool
				want string
			}{{false, tc.text}, {true, tc.json}} {
				var out strings.Builder
				must(t, tc.print(output.Printer{W: &out, JSON: format.json}))
				if out.String() != format.want {
					t.Errorf("got\n%s, want\n%s", out.String(), format.want)
				}
			}
		})
	}
}

func TestStatusReturnsWriteError(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	r.Close()
	for _, json := range []bool{false, true} {
		if err := printStatus((output.Printer{W: w, JSON: json}), sema.ClusterStatus{}, deadlockReport{Unknown: "why"}, nil, output.Wide); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("JSON %v: got %v, want %v", json, err, io.ErrClosedPipe)
		}
	}
}

var must = testutil.Must
