package helmcmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema/cmd/semanode/internal/quorum"
)

// A target describes the StatefulSet after the upgrade.
type target struct {
	replicas       int
	templateHash   string
	initialMembers int // 0 if unknown
}

// A rollout predicts what the StatefulSet controller does to reach a target. A node's ID is the name of its pod.
//
// With podManagementPolicy Parallel, the controller creates and deletes pods at once to match the number of replicas. It
// then restarts outdated pods from the highest ordinal down. Before each restart it waits until all higher pods are
// ready. Before Kubernetes 1.37 it ignores the lower ones, so a rollout assumes that it does.
type rollout struct {
	target
	pods      []pod // sorted by ordinal
	removed   []pod
	restarted []pod // highest ordinal first
}

func newRollout(pods []pod, want target) rollout {
	r := rollout{target: want, pods: pods}
	for _, p := range slices.Backward(pods) {
		switch {
		case p.ordinal >= want.replicas: // also if it is terminating, because it would otherwise come back
			r.removed = append(r.removed, p)
		case p.templateHash != want.templateHash && !p.terminating:
			r.restarted = append(r.restarted, p)
		}
	}
	return r
}

// exemption returns the reason why the rollout may proceed whatever the state of the cluster, or "".
func (r rollout) exemption() string {
	switch {
	case !slices.ContainsFunc(r.pods, func(p pod) bool { return !p.terminating }):
		return "no pod is running"
	case len(r.removed) > 0:
		return ""
	case len(r.restarted) == 0:
		return "it restarts no pod"
	case r.replicas == 1:
		return "a single node is unavailable during every restart"
	}
	return ""
}

// replacesOnlyUnready reports whether the rollout leaves all ready pods alone, as does the rollback of a stuck upgrade.
func (r rollout) replacesOnlyUnready() bool {
	return len(r.removed) == 0 && !slices.ContainsFunc(r.restarted, pod.isReady)
}

func (r rollout) anyReady() bool { return slices.ContainsFunc(r.pods, pod.isReady) }

// check returns an error if the rollout would leave a member without a pod, or cost the majority.
func (r rollout) check(members quorum.Members) error {
	if !r.replacesOnlyUnready() {
		if err := r.checkMembership(members); err != nil {
			return err
		}
	}
	if voters, _ := members.Count(); voters == 1 && r.replicas == 1 {
		return nil
	}
	for _, p := range r.restarted {
		m, _ := members.Find(p.name)
		voting := m.Voter && m.Problem == ""
		if !p.isReady() && !voting {
			continue // the majority does not depend on this pod
		}
		if err := r.checkRestart(members, p); err != nil {
			return err
		}
	}
	return nil
}

// checkMembership returns an error unless every member keeps its pod, and the pods belong to this cluster.
func (r rollout) checkMembership(members quorum.Members) error {
	for _, p := range r.pods {
		_, isMember := members.Find(p.name)
		if p.isReady() && p.ordinal < r.replicas && !isMember {
			return fmt.Errorf("pod %s is ready, but the cluster at the endpoints has no member of that name: "+
				"check that the endpoints belong to this release", p.name)
		}
	}
	var commands []string
	for _, m := range slices.Backward(members) { // a non-voter too, because the leader may promote it at any time
		if ordinal, ok := r.ordinalOf(m.ID); ok && ordinal >= r.replicas {
			commands = append(commands, strconv.Quote("semanode remove "+m.ID))
		}
	}
	if len(commands) > 0 {
		return quorum.Permanent(fmt.Errorf("with replicas=%d, %d of the cluster's %d members would have no pod: raise replicas, or first run %s",
			r.replicas, len(commands), len(members), strings.Join(commands, " and ")))
	}
	return nil
}

// checkRestart returns an error unless a majority is healthy while the controller restarts down.
func (r rollout) checkRestart(members quorum.Members, down pod) error {
	voters := r.votersDuring(members, down)
	total, healthy := voters.Count()
	switch {
	case healthy >= quorum.Majority(total):
		return nil
	case r.replicas == 2 && total == 2:
		return quorum.Permanent(errors.New("a majority of two nodes needs both, so each restart stops the cluster: " +
			"set replicas to 3, or accept a short outage"))
	}
	return fmt.Errorf("the restart of %s would leave %d of %d voters healthy, and a majority needs %d: %s; repair the other pods first",
		down.name, healthy, total, quorum.Majority(total), voters.Problems())
}

// votersDuring predicts the voters and their health while the controller restarts down.
func (r rollout) votersDuring(members quorum.Members, down pod) quorum.Members {
	var awaited quorum.Members // the controller waits until these pods are ready, which only a caught-up voter is
	for ordinal := down.ordinal + 1; ordinal < r.replicas; ordinal++ {
		name := down.set + "-" + strconv.Itoa(ordinal)
		if p, _ := r.find(name); !p.isReady() {
			awaited = append(awaited, quorum.Member{ID: name, Voter: true})
		}
	}
	var voters quorum.Members
	for _, m := range members {
		if _, isAwaited := awaited.Find(m.ID); isAwaited || !m.Voter {
			continue
		}
		switch {
		case m.ID == down.name:
			m.Problem = "would be restarting"
		case m.Problem == "":
			m.Problem = r.podProblem(m.ID)
		}
		voters = append(voters, m)
	}
	return append(voters, awaited...)
}

// podProblem returns the reason why a voter that the cluster reports as healthy does not count, or "".
func (r rollout) podProblem(id string) string {
	if _, inSet := r.ordinalOf(id); !inSet {
		return "" // it runs outside this release
	}
	p, found := r.find(id)
	switch {
	case !found:
		return "has no pod"
	case p.terminating:
		return "is terminating"
	case !p.ready && r.anyReady(): // if the cluster has a leader but no pod is ready, the probe itself is broken
		return "is not ready"
	}
	return ""
}

func (r rollout) find(name string) (_ pod, found bool) {
	i := slices.IndexFunc(r.pods, func(p pod) bool { return p.name == name })
	if i < 0 {
		return pod{}, false
	}
	return r.pods[i], true
}

// ordinalOf returns the ordinal of a member's pod. ok is false if the ID is not the name of a pod of this StatefulSet.
func (r rollout) ordinalOf(id string) (ordinal int, ok bool) {
	set, ordinal, ok := splitPodName(id)
	return ordinal, ok && set == r.pods[0].set
}
