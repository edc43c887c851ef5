package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/semanode/sema/internal/httpapi"
	"github.com/semanode/sema/internal/text/escape"
	"github.com/semanode/sema/transport"
)

// printer prints results, as text for people or as one line of JSON for programs. The JSON is
// stable: fields may be added, but are never renamed. Anything that includes a name, an owner or
// other outside text must go through printf, encode or table, which escape it.
type printer struct {
	w     io.Writer
	json  bool
	width int // maximum width of tables; 0 means the width of the terminal, or no limit if there is none
}

// released prints the result of a release.
func (p printer) released(name string, token uint64, released bool) error {
	if p.json {
		return p.encode(struct {
			Name     string `json:"name"`
			Token    string `json:"token"`
			Released bool   `json:"released"`
		}{name, strconv.FormatUint(token, 10), released})
	}
	text := "released"
	if !released {
		text = "was already free"
	}
	return p.printf("%q %s\n", name, text)
}

// percent returns how much of the limit is used, "" if there is none.
func percent(used, most uint64) string {
	if most == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f%%", 100*float64(used)/float64(most))
}

// disk returns how much of a node's disk is free.
func disk(r transport.Room) string {
	switch {
	case r.DiskNeeded == 0:
		return ""
	case r.DiskFree < r.DiskNeeded:
		return "full"
	}
	return fmt.Sprintf("%.1fGB", float64(r.DiskFree)/1e9)
}

// status prints the status of the cluster, one node per line.
func (p printer) status(st transport.ClusterStatus) error {
	differ := len(st.AccessWarnings()) > 0 // access control is shown only if it differs between nodes
	if p.json {
		if !differ {
			st.Nodes = slices.Clone(st.Nodes)
			for i := range st.Nodes {
				st.Nodes[i].Access = ""
			}
		}
		return p.encode(httpapi.StatusToJSON(st))
	}
	if err := p.printf("cluster %s\n\n", cmp.Or(st.ClusterID, "-")); err != nil {
		return err
	}
	t := p.table()
	row := func(access, why string, cells ...string) {
		if differ {
			cells = append(cells, access)
		}
		t.row(append(cells, why)...)
	}
	row("ACCESS", "ERROR", "ID", "STATE", "TERM", "COMMITTED", "APPLIED", "GRPC", "RAFT", "MEMORY", "WAITING", "DISK")
	for _, n := range st.Nodes {
		row(n.Access, reason(n.Err), n.ID, n.State, strconv.FormatUint(n.Term, 10), strconv.FormatUint(n.CommitIndex, 10),
			strconv.FormatUint(n.AppliedIndex, 10), n.GRPCAddr, n.RaftAddr,
			percent(n.Room.State, n.Room.StateMost), percent(n.Room.Waits, n.Room.WaitsMost), disk(n.Room))
	}
	return t.Flush()
}

// printf prints text with invisible characters escaped.
func (p printer) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(escape.Writer(p.w), format, args...)
	return err
}

// encode prints one line of JSON. Invisible characters are escaped, which does not change the decoded value.
func (p printer) encode(v any) error {
	enc := json.NewEncoder(escape.Writer(p.w))
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
