//go:build linux

package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// Dialed reports whether the process owns the connection between two local ports. It inspects the process's own
// descriptors, because reading /proc/net/tcp takes too long on a machine with many sockets.
func (p *Process) Dialed(fromPort, toPort int) bool {
	pid := p.cmd.Process.Pid
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(pidfd)
	fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	return slices.ContainsFunc(fds, func(entry os.DirEntry) bool {
		fd, _ := strconv.Atoi(entry.Name())
		dup, err := unix.PidfdGetfd(pidfd, fd, 0)
		if err != nil {
			return false
		}
		defer unix.Close(dup)
		return port(unix.Getsockname(dup)) == fromPort && port(unix.Getpeername(dup)) == toPort
	})
}

// port returns the port of an IP address, or zero. Java uses IPv6 sockets also for IPv4.
func port(addr unix.Sockaddr, err error) int {
	if err != nil {
		return 0
	}
	switch inet := addr.(type) {
	case *unix.SockaddrInet4:
		return inet.Port
	case *unix.SockaddrInet6:
		return inet.Port
	}
	return 0
}
