package helmcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// statefulSetLabel is on every pod of a StatefulSet, and not on the release's other pods, such as the hook's own.
	statefulSetLabel = "statefulset.kubernetes.io/pod-name"
	// hashAnnotation is set by the chart, and changes whenever the rest of the pod template does.
	hashAnnotation = "semanode.io/template-hash"
	// initialMembersAnnotation is the chart's value initialMembers.
	initialMembersAnnotation = "semanode.io/initial-members"
)

// A pod is a pod of the release's StatefulSet.
type pod struct {
	name           string
	uid            string
	set            string // the name of the StatefulSet
	ordinal        int
	templateHash   string
	initialMembers string // empty if unknown
	ready          bool   // the Ready condition, which can stay true while the pod terminates
	terminating    bool
}

func (p pod) isReady() bool { return p.ready && !p.terminating }

// podList has the fields of a Kubernetes PodList that the check needs.
type podList struct {
	Kind  string
	Items []struct {
		Metadata struct {
			Name              string
			UID               string
			Labels            map[string]string
			Annotations       map[string]string
			DeletionTimestamp string
		}
		Status struct{ Conditions []podCondition }
	}
}

type podCondition struct{ Type, Status string }

// decodePods returns the StatefulSet's pods in a PodList, sorted by ordinal.
func decodePods(body []byte) ([]pod, error) {
	var list podList
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, fmt.Errorf("invalid response: %w", err)
	}
	if list.Kind != "PodList" { // any other object would look like a first install
		return nil, errors.New("invalid response: not a list of pods")
	}
	var pods []pod
	for _, item := range list.Items {
		meta := item.Metadata
		if meta.Labels[statefulSetLabel] == "" {
			continue
		}
		set, ordinal, ok := splitPodName(meta.Name)
		if !ok {
			return nil, fmt.Errorf("the name of pod %q does not end in an ordinal", meta.Name)
		}
		if len(pods) > 0 && set != pods[0].set {
			return nil, fmt.Errorf("the selector matches pods of two StatefulSets, %s and %s", pods[0].set, set)
		}
		pods = append(pods, pod{
			name:           meta.Name,
			uid:            meta.UID,
			set:            set,
			ordinal:        ordinal,
			templateHash:   meta.Annotations[hashAnnotation],
			initialMembers: meta.Annotations[initialMembersAnnotation],
			ready:          slices.Contains(item.Status.Conditions, podCondition{"Ready", "True"}),
			terminating:    meta.DeletionTimestamp != "",
		})
	}
	slices.SortFunc(pods, func(a, b pod) int { return cmp.Compare(a.ordinal, b.ordinal) })
	return pods, nil
}

// splitPodName splits a name such as "semanode-2" into the StatefulSet's name and the ordinal.
func splitPodName(name string) (set string, ordinal int, ok bool) {
	dash := strings.LastIndexByte(name, '-')
	if dash < 0 {
		return "", 0, false
	}
	ordinal, err := strconv.Atoi(name[dash+1:])
	return name[:dash], ordinal, err == nil
}
