//go:build unix

package child

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

// supported is nil where commands can be run under a hold.
func Supported() error { return nil }

// group is the process group of a command that was started. One goroutine starts, signals and reaps
// it. So no signal can go to another process that got the same number after the command was reaped.
type group struct {
	*Command
	pid      int // of the command
	shared   int // the process group that it shares with others; 0 if it has its own, whose number is pid
	hold     Lease
	terminal terminal

	reaped  bool // the command has ended
	gone    bool // and so has every other process of its group
	outcome Outcome

	gotInterrupt   bool      // this process was sent SIGINT, and has passed it on
	stopBegan      time.Time // when it was sent SIGTERM; zero if it was not
	leftoversUntil time.Time // until when processes that outlive the command may end by themselves
	toldLate       bool      // a message said that it does not end
}

// run starts the command and returns when its whole group has exited. It does not start the command if the
// lock is already lost or an interrupt is pending. An error means that the command was not started.
//
// Signals are forwarded to the group. If the lock is lost, run stops the group. It also stops processes that the
// command leaves behind in its group, because they must not work once another client holds the lock.
//
// The process must have no other children, as run reaps every child that ends.
func (c *Command) Run(hold Lease, signals <-chan os.Signal) (Outcome, error) {
	// Where the kernel ends a command with its parent, it does so with the thread
	// that started it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	children := make(chan os.Signal, 1) // one is enough: it only says that there is something to reap
	signal.Notify(children, syscall.SIGCHLD)
	defer signal.Stop(children)
	suspend := make(chan os.Signal, 1) // Ctrl-Z has stopped this process until now
	if !signal.Ignored(syscall.SIGTSTP) {
		signal.Notify(suspend, syscall.SIGTSTP)
		defer signal.Stop(suspend)
	}
	if hold.Context().Err() != nil {
		c.Report("lock lost before the command started")
		return Outcome{Lost: true}, nil
	}
	if err := pendingInterruption(signals); err != nil {
		return Outcome{}, err
	}
	g, err := c.start(hold)
	if err != nil {
		return Outcome{}, err
	}
	c.Started = true
	g.watch(signals, suspend, children)
	if hold.Context().Err() != nil && !g.outcome.Lost { // both happened while this process was suspended
		g.outcome.Lost = true
		c.Report("lock lost by the time the command exited")
	}
	if g.shared == 0 {
		g.terminal.give(g.pid, syscall.Getpgrp())
	}
	g.terminal.close()
	return g.outcome, nil
}

func (c *Command) start(hold Lease) (*group, error) {
	adoptOrphans()
	t := openTerminal()
	attr := &syscall.SysProcAttr{Setpgid: true}
	home, alone := 0, isTerminal(c.Files[0]) && isTerminal(c.Files[1])
	if t.fd >= 0 {
		home = sharedGroup(alone)
	}
	settled := func() {}
	if home != 0 {
		var err error
		if settled, err = leaveGroup(); err != nil {
			home, settled = 0, func() {}
		}
	}
	if home != 0 {
		attr.Pgid = home
	} else if t.isOurs() && alone {
		attr.Foreground, attr.Ctty = true, t.fd
	}
	dieWithParent(attr)
	pid, err := syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Env: c.Env, Files: c.Files, Sys: attr})
	if err != nil {
		if attr.Foreground { // it came that far
			t.allowChanges()
			t.set(syscall.Getpgrp())
		}
		if home != 0 {
			_ = syscall.Setpgid(0, home)
		}
		settled()
		t.close()
		return nil, notStarted(c.Args[0], err)
	}
	settled()
	t.allowChanges()
	return &group{Command: c, pid: pid, shared: home, hold: hold, terminal: t}, nil
}

// watch returns when the command and its group have ended, or when the group has outlasted SIGKILL.
func (g *group) watch(signals, suspend, children <-chan os.Signal) {
	lost := g.hold.Context().Done()
	for {
		g.reap()
		if g.over() {
			return
		}
		var again <-chan time.Time
		if g.reaped || g.stopping() { // otherwise a signal will tell of any change
			again = time.After(g.lookEvery())
		}
		select {
		case <-lost:
			lost = nil
			g.stopLost()
		case sig := <-signals:
			g.forward(sig)
		case sig := <-suspend:
			g.forward(sig)
		case <-children:
		case <-again:
		}
		g.enforceStop()
	}
}

// reap collects the children that have ended or stopped: the command, and processes of its group that
// have lost their parent and were adopted.
func (g *group) reap() {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.ECHILD && g.reaped: // there are no children at all, not even outside its group
			g.gone = true
			return
		case err != nil || pid == 0:
			return
		case pid != g.pid:
		case status.Stopped():
			g.stopped(status.StopSignal())
		case status.Signaled():
			g.reaped, g.outcome.Code = true, exit.Signaled+int(status.Signal())
			g.CtrlC = status.Signal() == syscall.SIGINT && !g.gotInterrupt && g.terminal.fd >= 0
			g.tellCrash(status.Signal())
		case status.Exited():
			g.reaped, g.outcome.Code = true, status.ExitStatus()
		}
	}
}

// tellCrash says that a signal ended the command, unless somebody asked it to end. A shell would say so
// of its own children, but it sees only this process, which exits normally.
func (g *group) tellCrash(by syscall.Signal) {
	switch by {
	case syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE:
	default:
		if !g.stopping() {
			g.Report(fmt.Sprintf("command terminated by signal %d (%v)", by, by))
		}
	}
}

// over reports whether the watch can end. It never does before the command has ended: callers rely on
// the command having ended when this process has.
func (g *group) over() bool {
	if !g.reaped {
		return false
	}
	g.gone = g.gone || g.empty()
	if g.gone {
		return true
	}
	if g.leftoversUntil.IsZero() {
		g.leftoversUntil = time.Now().Add(g.grace())
	}
	g.outcome.Survivors = g.stopping() && !time.Now().Before(g.giveUpAt(g.stopBegan, g.hold.Deadline()))
	return g.outcome.Survivors
}

// forward passes a signal on to the whole group.
func (g *group) forward(sig os.Signal) {
	g.gotInterrupt = g.gotInterrupt || sig == syscall.SIGINT
	if sig != syscall.SIGPIPE { // the reader of this process's messages has gone, which is not the command's business
		g.signal(sig.(syscall.Signal))
	}
}

func (g *group) signal(sig syscall.Signal) {
	switch {
	case g.gone:
	case g.shared == 0:
		_ = syscall.Kill(-g.pid, sig) // over finds out whether it had an effect
	default:
		for _, one := range g.members() {
			one.send(sig)
		}
	}
}

// members returns the processes of a command that shares its group. The command may have moved to a
// group of its own, as shells and timeout do, so they are searched for in both.
func (g *group) members() []member { return groupMembers(g.shared, g.pid) }

// empty reports whether every process of the group has ended, once the command has.
func (g *group) empty() bool {
	if g.shared == 0 {
		return errors.Is(syscall.Kill(-g.pid, 0), syscall.ESRCH)
	}
	for range 2 { // a process that ended during the first search may have left a child that was not seen
		if len(g.members()) != 0 {
			return false
		}
	}
	return true
}

// stopLost stops the group because the hold has ended.
func (g *group) stopLost() {
	if g.outcome.Lost {
		return
	}
	g.outcome.Lost = true
	g.Report("lock lost: stopping the command")
	g.stop()
}

func (g *group) stopping() bool { return !g.stopBegan.IsZero() }

// stop sends SIGTERM to the group, unless it is time for SIGKILL already.
func (g *group) stop() {
	if g.stopping() {
		return
	}
	g.stopBegan = time.Now()
	if g.stopBegan.Before(g.KillAt(g.stopBegan, g.hold.Deadline())) {
		g.signal(syscall.SIGTERM)
		g.signal(syscall.SIGCONT) // a suspended process handles no signal until it is resumed
	}
}

// enforceStop sends the signals that are due to a group that has to end.
func (g *group) enforceStop() {
	now := time.Now()
	if !g.stopping() && g.reaped && !now.Before(g.leftoversUntil) {
		g.Report("command exited but left processes running: stopping them before releasing the lock")
		g.stop()
	}
	if !g.stopping() {
		return
	}
	deadline := g.hold.Deadline()
	if !now.Before(g.KillAt(g.stopBegan, deadline)) {
		g.signal(syscall.SIGKILL) // each time: one of them may have forked since the last one
	}
	if !g.reaped && !g.toldLate && !now.Before(g.giveUpAt(g.stopBegan, deadline)) {
		g.toldLate = true
		g.Report(fmt.Sprintf("process %d is still running after SIGKILL: another client may acquire the lock while it runs", g.pid))
	}
}
