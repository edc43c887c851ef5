package main

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/backup"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/text/escape"
)

func newSnapshotCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Back up and restore a cluster",
		Long: `Snapshot backs up a running cluster, verifies backups, and restores a backup to
a new cluster. The documentation explains how a restore affects lock holders and
how to recover from the loss of a quorum.` + docsLink + "docs/backup.md",
		Example: `  semanode snapshot save sema.backup
  semanode snapshot inspect sema.backup --holds`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("snapshot requires a subcommand: save, inspect or restore")
		},
	}
	cmd.AddCommand(newSnapshotSaveCmd(), newSnapshotInspectCmd(), newSnapshotRestoreCmd())
	return cmd
}

// backupJSON is a backup as JSON.
type backupJSON struct {
	File        string             `json:"file"`
	Bytes       int64              `json:"bytes"`
	SHA256      string             `json:"sha256"`
	ClusterID   string             `json:"clusterId"`
	ClusterName string             `json:"clusterName"`
	NodeID      string             `json:"nodeId"`
	Source      string             `json:"source"` // leader, stale or directory
	Taken       time.Time          `json:"taken"`
	Index       uint64             `json:"index"`
	Term        uint64             `json:"term"`
	ClusterTime string             `json:"clusterTime"`
	LastToken   string             `json:"lastToken"` // a string, as in infoJSON
	Holds       int                `json:"holds"`
	Waiting     int                `json:"waiting"`
	Clients     int                `json:"clients"`
	Members     []backupMemberJSON `json:"members"`
	// The values with which a restored cluster would begin.
	Generation uint64 `json:"nextGeneration"`
	FirstToken string `json:"nextToken"`

	Semaphores *[]savedHold `json:"semaphores,omitempty"` // with --holds
}

type backupMemberJSON struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raftAddr"`
	Voter    bool   `json:"voter"`
}

// savedHold is a hold in a backup.
type savedHold struct {
	Name    string `json:"name"`
	Owner   string `json:"owner"`
	Token   string `json:"token"`
	Timeout string `json:"timeout"`
	Left    string `json:"left"` // time from the backup until the hold is overdue; negative if it was overdue
	Waiting int    `json:"waiting"`

	Holders []savedHolder `json:"holders,omitempty"` // all who hold, unless it is an exclusive lock
}

// savedHolder is one of those who hold a semaphore in a backup.
type savedHolder struct {
	Owner   string `json:"owner"`
	Token   string `json:"token"`
	Timeout string `json:"timeout"`
	termsJSON
	Slots    []int  `json:"slots,omitempty"`
	Finished bool   `json:"finished,omitempty"`
	Left     string `json:"left"`

	info sema.Info
}

func backupToJSON(file string, s backup.Summary) backupJSON {
	facts := s.Header.Facts
	generation := fsm.NextGeneration(facts.LastToken)
	out := backupJSON{
		File:        file,
		Bytes:       s.Size,
		SHA256:      hex.EncodeToString(s.SHA256[:]),
		ClusterID:   hex.EncodeToString(s.Header.ClusterID[:]),
		ClusterName: s.Header.ClusterName,
		NodeID:      s.Header.NodeID,
		Source:      s.Header.Source.String(),
		Taken:       s.Header.Taken,
		Index:       facts.Index,
		Term:        facts.Term,
		ClusterTime: time.Duration(facts.Clock).String(),
		LastToken:   strconv.FormatUint(facts.LastToken, 10),
		Holds:       facts.Holds,
		Waiting:     facts.Waiting,
		Clients:     facts.Clients,
		Members:     []backupMemberJSON{},
		Generation:  generation,
		FirstToken:  strconv.FormatUint(generation<<fsm.TokenShift+1, 10),
	}
	for _, m := range s.Header.Members {
		out.Members = append(out.Members, backupMemberJSON{m.ID, m.RaftAddr, m.Voter})
	}
	return out
}

// backup prints the description of a backup.
func (p printer) backup(b backupJSON) error {
	if p.json {
		return p.encode(b)
	}
	t := p.table()
	t.row("file:", fmt.Sprintf("%s, %d bytes", printable(b.File), b.Bytes))
	t.row("sha256:", b.SHA256)
	t.row("cluster:", strings.TrimSpace(b.ClusterID+" "+printable(b.ClusterName)))
	t.row("taken:", stamp(b.Taken)+", from "+printable(b.NodeID)+" ("+b.Source+")")
	t.row("index:", fmt.Sprintf("%d, term %d", b.Index, b.Term))
	t.row("cluster time:", b.ClusterTime)
	t.row("holds:", strconv.Itoa(b.Holds))
	t.row("waiting:", strconv.Itoa(b.Waiting))
	t.row("clients:", strconv.Itoa(b.Clients))
	t.row("last token:", b.LastToken)
	for _, m := range b.Members {
		role := ""
		if !m.Voter {
			role = " (non-voter)"
		}
		t.row("member:", printable(m.ID)+"="+printable(m.RaftAddr)+role)
	}
	t.row("a restore:", fmt.Sprintf("generation %d, tokens from %s", b.Generation, b.FirstToken))
	if err := t.Flush(); err != nil || b.Semaphores == nil {
		return err
	}
	fmt.Fprintln(p.w) // Flush returns any error
	t = p.table()
	full := slices.ContainsFunc(*b.Semaphores, func(h savedHold) bool { return h.Holders != nil }) // as in a list of a cluster
	row := func(terms, slots string, cells ...string) {
		if full {
			cells = append(cells, terms, slots)
		}
		t.row(cells...)
	}
	row("TERMS", "SLOTS", "NAME", "OWNER", "TOKEN", "TIMEOUT", "LEFT", "WAITING")
	for _, s := range *b.Semaphores {
		if s.Holders == nil {
			row(describeTerms(sema.Terms{}), "0", printable(s.Name), printable(s.Owner), s.Token, s.Timeout, s.Left, strconv.Itoa(s.Waiting))
		}
		first, waiting := printable(s.Name), strconv.Itoa(s.Waiting)
		for _, h := range s.Holders {
			if h.Finished {
				h.Left = "finished, kept for " + h.Left
			}
			row(describeTerms(h.info.Sharing().Terms), slotsText(h.info), first, printable(h.Owner), h.Token, h.Timeout, h.Left, waiting)
			first, waiting = "  and", ""
		}
	}
	return t.Flush()
}

// printable is like [escape.Field], but also quotes text that contains quotes or backslashes.
func printable(s string) string {
	if quoted := escape.Quote(s); quoted != `"`+s+`"` {
		return quoted
	}
	return s
}

// toTerminal reports whether w is a terminal, or a writer that wraps one.
func toTerminal(w any) bool {
	if wrapper, ok := w.(interface{ Unwrap() io.Writer }); ok {
		return toTerminal(wrapper.Unwrap())
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
