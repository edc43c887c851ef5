package kubetest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A Node is the process of a pod. The test can reach it and its volume directly, because the machines of
// deploy/with-kubernetes run inside the test's process namespace and share its file system.
type Node struct {
	h      *Host
	pod    string
	pid    string
	args   []string
	volume string // the directory of the pod's volume
}

// Node returns the process that a pod is running now.
func (h *Host) Node(pod string) Node {
	h.t.Helper()
	n := Node{h: h, pod: pod}
	volume := h.Run("kubectl -n sema get pvc -o 'jsonpath={.spec.volumeName}' data-" + pod)
	n.volume = h.Run("kubectl get pv -o 'jsonpath={.spec.local.path}' " + volume)
	want, err := os.Stat(n.volume)
	if err != nil {
		h.t.Fatal(err)
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		data, err := os.Stat(process + "/root/data")
		if err != nil || !os.SameFile(data, want) {
			continue
		}
		commandLine, _ := os.ReadFile(process + "/cmdline") // empty if the process has exited
		n.args = strings.Split(strings.TrimSuffix(string(commandLine), "\x00"), "\x00")
		if slices.Contains(n.args, "serve") {
			n.pid = filepath.Base(process)
			return n
		}
	}
	h.t.Fatalf("no node runs on the volume of %s", pod)
	return n
}

// Kill kills the process, which the kubelet then restarts.
func (n Node) Kill() {
	n.h.t.Helper()
	n.h.Run("kill -KILL " + n.pid)
}

// CopyVolume copies the node's data to a new directory on the host, as a disk snapshot would, and returns its path.
func (n Node) CopyVolume() string {
	n.h.t.Helper()
	dir := filepath.Join(n.h.t.TempDir(), "copy")
	n.pause()
	n.h.Run(fmt.Sprintf("cp -a '%s' '%s'; kill -CONT %s", n.volume, dir, n.pid))
	return dir
}

// RevertVolume kills the process, and makes its successor start from a copy of the volume.
func (n Node) RevertVolume(dir string) {
	n.h.t.Helper()
	n.pause()
	n.h.Run(fmt.Sprintf("find '%[1]s' -mindepth 1 -delete; cp -a '%[2]s/.' '%[1]s'", n.volume, dir))
	n.Kill()
}

// pause stops the process, and waits until none of its threads can write anymore.
func (n Node) pause() {
	n.h.t.Helper()
	n.h.Run("kill -STOP " + n.pid)
	n.h.Await(fmt.Sprintf("! grep -h '^State:' /proc/%s/task/*/status | grep -qv stopped", n.pid))
}

// Quarantine leaves a pod in the state that a forced deletion can cause: its data was started while another process
// still responded under its name, and was quarantined for that. The other process has exited when Quarantine returns.
func (h *Host) Quarantine(pod string) {
	h.t.Helper()
	n := h.Node(pod)
	dir := n.CopyVolume()
	h.Run(fmt.Sprintf("mv '%s' '%s/copy'", dir, n.volume))

	inPod := "kubectl -n sema exec " + pod + " -- "
	second := inPod + "'" + strings.Join(n.args, "' '") + "' --data-dir=/data/copy --raft-addr=:17373 --grpc-addr=:17362 --metrics-addr="
	second += " --on-quarantine=exit"
	const reason = "copy of a running member"
	if out, err := h.Try(second); !strings.Contains(out, reason) {
		h.t.Fatalf("the second process of %s was not quarantined: %v\n%s", pod, err, out)
	}

	h.Run(fmt.Sprintf("mv '%s/copy' '%s'", n.volume, dir))
	n.RevertVolume(dir)
	h.AwaitQuarantine(pod, reason)
}

// AwaitQuarantine waits until a pod has logged the reason for its quarantine, and Kubernetes reports it as not ready.
func (h *Host) AwaitQuarantine(pod, reason string) {
	h.t.Helper()
	h.Await(fmt.Sprintf("kubectl -n sema logs %s | grep -q 'quarantined.*%s'", pod, reason))
	h.Run("kubectl -n sema wait --for=condition=Ready=false --timeout=4m pod/" + pod)
	h.Await(`[ "$(kubectl -n sema get statefulset semanode -o 'jsonpath={.status.readyReplicas}')" != \
		"$(kubectl -n sema get statefulset semanode -o 'jsonpath={.spec.replicas}')" ]`)
}
