package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

func FuzzParsePeers(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, seed := range []string{"", "n1=10.0.0.1:7373", "n1=a:1,n2=b:2, n3=[::1]:3", "n1", "=a:1", "n1=", ",", "n1=a:1,,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		peers, err := cluster.ParsePeers(list)
		if err != nil {
			if !errors.Is(err, sema.ErrInvalid) {
				t.Fatalf("%q: %v", list, err)
			}
			return
		}
		if want := strings.Count(list, ",") + 1; list != "" && len(peers) != want {
			t.Fatalf("%q: got %d peers, want %d", list, len(peers), want)
		}
	})
}

func TestValidateReportsAllErrors(t *testing.T) {
	err := cluster.Config{ID: "a b", RaftAddr: "nowhere", GRPCAddr: "x", ElectionTimeout: 1, WatchdogTimeout: -1,
		Peers: []cluster.Peer{{ID: "n1", Addr: ":1"}, {ID: "n1", Addr: "h:0"}}}.Validate()
	for _, field := range []string{"invalid id", "raft-addr", "grpc-addr", "data-dir", "election-timeout", "watchdog-timeout", `peers ":1"`,
		`peers "h:0": want HOST:PORT with a port other than 0`, "unique IDs"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("the error does not mention %s: %v", field, err)
		}
	}
}

func TestOpenNamesConfigFields(t *testing.T) {
	_, err := cluster.Open(t.Context(), cluster.Config{ID: "a b", RaftAddr: ":7373", GRPCAddr: ":7362", MaxConns: -1,
		WaiterGrace: -1, LogStore: "tape", Peers: []cluster.Peer{{ID: "n1"}}, Join: []string{"nowhere"}})
	if invalid, ok := errors.AsType[*sema.InvalidError](err); !ok || invalid.Field != "id" {
		t.Fatalf("got %v, want an InvalidError for id", err)
	}
	for field := range strings.FieldsSeq("ID DataDir RaftAddr GRPCAddr MaxConns WaiterGrace LogStore Peers Join TLS PeerTLS Insecure") {
		if !strings.Contains(err.Error(), "Config."+field) {
			t.Errorf("the error does not name Config.%s: %v", field, err)
		}
	}
}
