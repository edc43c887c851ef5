// Package quorum decides which members of a cluster are healthy, and whether the cluster can lose a voter.
//
// Its checks run before an upgrade, so they must also be right for nodes of the previous release, and reject older ones.
package quorum

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Member is a member of the cluster.
type Member struct {
	ID      string
	Voter   bool
	Problem string // why the cluster cannot rely on the member; empty if it is healthy

	// AccessFileRejected means that the member would not restart. It is not a Problem, because the member still votes.
	AccessFileRejected bool
}

// Members lists the members of a cluster that has a leader, sorted by ID.
type Members []Member

// Majority returns the size of the smallest majority of the given number of voters.
func Majority(voters int) int { return voters/2 + 1 }

// Count returns the number of voters, and how many of them are healthy.
func (ms Members) Count() (voters, healthy int) {
	for _, m := range ms {
		if !m.Voter {
			continue
		}
		voters++
		if m.Problem == "" {
			healthy++
		}
	}
	return voters, healthy
}

// Find returns the member with the given ID.
func (ms Members) Find(id string) (_ Member, found bool) {
	i := slices.IndexFunc(ms, func(m Member) bool { return m.ID == id })
	if i < 0 {
		return Member{}, false
	}
	return ms[i], true
}

// Problems describes each member that does not count toward a majority.
func (ms Members) Problems() string {
	var texts []string
	for _, m := range ms {
		switch {
		case !m.Voter:
			texts = append(texts, m.ID+" is not a voter yet")
		case m.Problem != "":
			texts = append(texts, m.ID+" "+m.Problem)
		}
	}
	return strings.Join(texts, "; ")
}

// FaultTolerant returns an error unless a majority of the voters is still healthy after the loss of any one, and every
// voter could start again.
func FaultTolerant(ms Members) error {
	const instead = `add nodes until there are three, or accept a short outage; see "Clusters of one or two nodes" in docs/operating/upgrading.md`
	switch len(ms) {
	case 1:
		return Permanent(errors.New("it has only one node: " + instead))
	case 2:
		return Permanent(errors.New("it has only two nodes, and a majority needs both: " + instead))
	}
	voters, healthy := ms.Count()
	if healthy > Majority(voters) {
		return ms.checkAccessFiles()
	}
	return fmt.Errorf("%d of %d voters are healthy, and a majority needs %d: %s", healthy, voters, Majority(voters), ms.Problems())
}

// checkAccessFiles returns an error if a voter has rejected its access file. deploy/kubernetes/check-upgrade matches the
// error's text and proceeds, so this must be the last check.
func (ms Members) checkAccessFiles() error {
	var ids []string
	for _, m := range ms {
		if m.Voter && m.AccessFileRejected {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return fmt.Errorf("a rejected access file would keep %s from restarting: correct the file first", strings.Join(ids, ", "))
}
