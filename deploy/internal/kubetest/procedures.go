package kubetest

import "strings"

// Procedure returns the commands in a section of docs/operating/kubernetes.md, as one string per code block.
func (h *Host) Procedure(section string) []string {
	h.t.Helper()
	return h.Commands("docs/operating/kubernetes.md", section)
}

// ReplaceLostVolume gives semanode-1 a new volume as documented, and waits until all pods are ready.
func (h *Host) ReplaceLostVolume() {
	h.t.Helper()
	h.replaceVolume("semanode-1")
}

func (h *Host) replaceVolume(pod string) {
	h.t.Helper()
	h.Run(strings.Replace(h.Procedure("Replace a lost persistent volume")[0], "pod=semanode-1", "pod="+pod, 1))
	h.Ready()
}

// SpreadThreePods moves a pod as documented if it shares a machine after a scale-down.
func (h *Host) SpreadThreePods() {
	h.t.Helper()
	h.Await("! kubectl -n sema get pods -o name | grep -q 'semanode-[34]'")
	pod := h.podOnSharedMachine()
	if pod == "" {
		return
	}
	h.t.Logf("moving %s, which shares a machine", pod)
	h.replaceVolume(pod)
	h.AwaitVoters(3)
	if pod := h.podOnSharedMachine(); pod != "" {
		h.t.Fatalf("%s still shares a machine", pod)
	}
}

// podOnSharedMachine returns a pod that runs on the machine of another, or "" if there is none.
func (h *Host) podOnSharedMachine() string {
	h.t.Helper()
	occupied := map[string]bool{}
	for line := range strings.Lines(h.Run(h.Procedure("Check the placement after scaling down")[0])) {
		pod, machine, _ := strings.Cut(line, " ")
		machine = strings.TrimSpace(machine)
		if occupied[machine] {
			return pod
		}
		occupied[machine] = true
	}
	return ""
}

// QuarantineSteps returns the documented commands that save the data of a quarantined pod to POD-TIME.backup, and
// those that replace its volume. The latter need the variables that the former set.
func (h *Host) QuarantineSteps(pod string) (save, replace string) {
	h.t.Helper()
	steps := h.Procedure("Recover a quarantined pod")
	return strings.Replace(steps[0], "pod=semanode-1", "pod="+pod, 1), steps[1]
}

// RecoverQuarantined recovers a quarantined pod as documented, and waits until all pods are ready.
func (h *Host) RecoverQuarantined(pod string) {
	h.t.Helper()
	save, replace := h.QuarantineSteps(pod)
	h.Run(save + replace)
	h.Ready()
}
