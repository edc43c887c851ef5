package helmcmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/quorum"
)

// A checker gathers the state of the pods and the cluster, and decides on an upgrade.
type checker struct {
	api      apiServer
	query    func(context.Context) (quorum.Sample, error)
	patience time.Duration // how long to retry the API server, and then how long to wait for a healthy cluster
}

// run returns the reason why the upgrade to want may proceed, or an error that names the override, if there is one.
func (c checker) run(ctx context.Context, want target, override string) (reason string, err error) {
	if want.replicas == 0 {
		return "it stops all pods, and keeps their volumes", nil
	}
	pods, err := c.api.awaitPods(ctx, c.patience)
	if err := checkInitialMembers(pods, want); err != nil {
		return "", err // without an override, because such an upgrade cannot succeed
	}
	code := overrideCode(want, pods)
	if override == code {
		return "upgradeCheck.override skips the check", nil
	}
	if err == nil {
		reason, err = c.decide(ctx, newRollout(pods, want))
	}
	if err == nil {
		return reason, nil
	}
	if override != "" {
		err = fmt.Errorf("%w; the present upgradeCheck.override belongs to another upgrade", err)
	}
	return "", fmt.Errorf("upgrade stopped: %w; to upgrade anyway, add --set upgradeCheck.override=%s", err, code)
}

// checkInitialMembers returns an error if the upgrade changes the number of initial members. Only a ready pod proves that
// its number is right. An unready one may have the very mistake that the upgrade corrects.
func checkInitialMembers(pods []pod, want target) error {
	if want.initialMembers == 0 {
		return nil
	}
	for _, p := range pods {
		if p.ready && p.initialMembers != "" && p.initialMembers != strconv.Itoa(want.initialMembers) {
			return fmt.Errorf("upgrade stopped: initialMembers cannot change from %[1]s to %[2]d, because it is part of the cluster's identity: "+
				"set it back to %[1]s, and use replicas to scale", p.initialMembers, want.initialMembers)
		}
	}
	return nil
}

func (c checker) decide(ctx context.Context, r rollout) (reason string, err error) {
	if reason := r.exemption(); reason != "" {
		return reason, nil
	}
	result, err := quorum.Await(ctx, c.patience, c.query, r.check)
	problem := cmp.Or(err, result.Problem)
	switch {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case problem == nil && r.replicas == 1:
		return "only a single node remains", nil
	case problem == nil:
		return "the cluster keeps its majority", nil
	case result.Members != nil:
		return "", problem
	case !r.replacesOnlyUnready():
		return "", fmt.Errorf("cannot determine which members are healthy: %w", problem)
	case r.anyReady():
		return "it restarts only pods that are not ready", nil
	}
	// Such a cluster serves no client, and the upgrade may be what repairs it.
	return "no pod is ready and no leader was found, so there is no majority to lose; Kubernetes replaces the next pod only " +
		"after the last one is ready, so delete the other pods if the rollout does not continue", nil
}

// overrideCode identifies an upgrade by its target and by the pods that it starts from. A replaced pod has a new UID, so
// a code that stays in the release's values does not match a later upgrade. Readiness is left out, because it may change
// before the user tries again. pods is nil if they could not be listed.
func overrideCode(want target, pods []pod) string {
	state := fmt.Appendf(nil, "%d %q", want.replicas, want.templateHash)
	for _, p := range pods {
		state = fmt.Appendf(state, " %q %q", p.name, p.uid)
	}
	sum := sha256.Sum256(state)
	return fmt.Sprintf("skip-%x", sum[:5]) // with a prefix, so that Helm never parses it as a number
}
