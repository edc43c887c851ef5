package child

import (
	"bufio"
	"os/exec"
	"syscall"
	"testing"
)

// A record that is older than every member of a session describes an earlier session with the same ID.
func TestReusedSessionIDIsDropped(t *testing.T) {
	cmd := exec.Command("sh", "-c", "exec 3<&0; cat <&3 & echo; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(out).ReadByte(); err != nil {
		t.Fatal(err)
	}
	leader, _ := readProcess(cmd.Process.Pid)
	search := func(w jobSessions) int {
		table := readProcessTable(0)
		return len(w.search(&table, func(t processTable) []process { return t.families(w.contains) }))
	}
	current := jobSessions{leader.pid: {newest: leader.began}}
	if n := search(current); n != 2 {
		t.Errorf("found %d processes of the recorded session, want 2", n)
	}
	if n := search(jobSessions{leader.pid: {newest: leader.began - 1}}); n != 0 {
		t.Errorf("found %d processes of a session with a newer leader, want none", n)
	}

	leader.send(syscall.SIGKILL)
	reapOne(leader.pid)
	stale := jobSessions{leader.pid: {newest: leader.began - 1}}
	for want, w := range []jobSessions{stale, current} {
		if w.dropStale(readProcessTable(0)); search(w) != want {
			t.Errorf("without the leader, the record %v does not yield %d processes", w, want)
		}
	}
}

// The command line of an exited process is empty, so it cannot show the option -u.
func TestExitedWrapperStartsNoSession(t *testing.T) {
	cmd := exec.Command("true")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	exited := process{pid: cmd.Process.Pid, name: "runuser"}
	if exited.wraps(process{}) {
		t.Error("the session of a daemon counts as one that runuser has started")
	}
}
