package datadir_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
)

// Later versions must be able to read node.json, so its format must not change.
func TestRecordFormatIsStable(t *testing.T) {
	t.Parallel()
	const disk = "000102030405060708090a0b0c0d0e0f"
	incarnation, err := member.ParseIncarnation(disk)
	if err != nil {
		t.Fatal(err)
	}
	peers := []member.Peer{{ID: "n2", Addr: "b:7373"}, {ID: "n1", Addr: "a:7373"}}
	founder, err := datadir.NewRecord(datadir.Owner{NodeID: "n1", ClusterName: "prod", Peers: peers})
	if err != nil {
		t.Fatal(err)
	}
	founder.Incarnation = incarnation
	joined := founder
	joined.Format = 3
	joined.NodeID = "n3"
	joined.Joined = true
	joined.Admitted = 7
	joined.Bootstrapped = true
	joined.LogStore = datadir.WAL
	for _, c := range []struct {
		record datadir.BootstrapRecord
		server string
		want   string
	}{
		{founder, "n1", `{
  "format": 1,
  "nodeId": "n1",
  "clusterName": "prod",
  "clusterId": "cb541077fa569cf6a1466c41b7cb76c6",
  "peers": "n1=a:7373,n2=b:7373",
  "incarnation": "` + disk + `",
  "bootstrapped": false
}
`},
		{joined.WithIncarnations(map[string]member.Incarnation{"n2": incarnation, "n1": incarnation}), "n3@" + disk, `{
  "format": 3,
  "nodeId": "n3",
  "clusterName": "prod",
  "clusterId": "cb541077fa569cf6a1466c41b7cb76c6",
  "peers": "n1=a:7373,n2=b:7373",
  "logStore": "wal",
  "incarnation": "` + disk + `",
  "founders": "n1=` + disk + `,n2=` + disk + `",
  "joined": true,
  "admitted": 7,
  "bootstrapped": true
}
`},
	} {
		dir := t.TempDir()
		if err := datadir.Create(dir, c.record); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(dir, datadir.RecordFile))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(text); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
		if got, err := datadir.ReadRecord(dir); got != c.record || err != nil {
			t.Errorf("read %+v, %v, of %+v", got, err, c.record)
		}
		if got := string(c.record.ServerID()); got != c.server {
			t.Errorf("ServerID = %s, want %s", got, c.server)
		}
		if err := datadir.Create(dir, c.record); !errors.Is(err, fs.ErrExist) {
			t.Errorf("Create over an existing record: got %v, want ErrExist", err)
		}
		for part, damaged := range map[string]string{`"n1=a`: `"n1=c`, `"prod"`: `"test"`, disk + `"`: disk[2:] + `"`, `"format": `: `"format": 9`} {
			if _, err := datadir.ParseRecord([]byte(strings.Replace(string(text), part, damaged, 1)), "it"); err == nil {
				t.Errorf("the record was accepted with %s instead of %s", damaged, part)
			}
		}
	}
}

// A newer version may use the fields differently. Its record must be reported as newer, not as damaged.
func TestNewerRecordFormatIsRejected(t *testing.T) {
	_, err := datadir.ParseRecord([]byte(`{"format": 4, "incarnation": "a longer one", "peers": ["n1"]}`), "it")
	if err == nil || !strings.Contains(err.Error(), "it has format 4 (this build supports 1 to 3): use the semanode version that wrote it") {
		t.Errorf("got %v", err)
	}
}

// The error for a damaged record names the invalid field and the expected value.
func TestDamagedRecordNamesField(t *testing.T) {
	for _, c := range []struct{ part, want string }{
		{`"incarnation": "xyz"`, `it is damaged: invalid incarnation "xyz": want 32 hexadecimal digits`},
		{`"incarnation": "00000000000000000000000000000000"`, `it is damaged: invalid incarnation "00000000000000000000000000000000": want`},
		{`"peers": "n1=a:1,n2"`, `it is damaged: peers "n1=a:1,n2": invalid peers "n2": want ID=HOST:PORT`},
	} {
		_, err := datadir.ParseRecord([]byte(`{"format": 1, "nodeId": "n1", `+c.part+`}`), "it")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.part, err, c.want)
		}
	}
}
