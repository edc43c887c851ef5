package servecmd

import (
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
)

// The states that a service manager is told, see sd_notify(3).
const (
	systemdReady    = "READY=1\nSTATUS=caught up with the leader and serving requests"
	systemdStopping = "STOPPING=1\nSTATUS=shutting down"
)

// notifySystemd sends a state to the service manager that started this process, if it set
// $NOTIFY_SOCKET. If that fails, it is logged and the node goes on serving. systemd then does what
// the unit says about a service that never became ready.
func notifySystemd(log hclog.Logger, state string) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	if err := sendDatagram(path, state); err != nil {
		log.Error("cannot notify the service manager", "socket", path, "error", err)
	}
}

// sendDatagram sends one datagram to a Unix socket. A path that begins with @ names an abstract
// socket, which is not in the file system.
func sendDatagram(path, state string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(5 * time.Second)); err != nil { // it blocks while the socket's queue is full
		return err
	}
	_, err = conn.Write([]byte(state))
	return err
}
