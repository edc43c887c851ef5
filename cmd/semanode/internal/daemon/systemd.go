package daemon

import (
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
)

// NotifyReady reports to the service manager that the server has started. See sd_notify(3).
func NotifyReady(log hclog.Logger, status string) { notifySystemd(log, "READY=1\nSTATUS="+status) }

// NotifyStopping reports to the service manager that the server is shutting down.
func NotifyStopping(log hclog.Logger) { notifySystemd(log, "STOPPING=1\nSTATUS=shutting down") }

// notifySystemd sends a state to the service manager, if $NOTIFY_SOCKET is set. A failure is logged and
// the server keeps serving; systemd then treats the unit as one that never became ready.
func notifySystemd(log hclog.Logger, state string) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	if err := sendDatagram(path, state); err != nil {
		log.Error("cannot notify the service manager", "socket", path, "error", err)
	}
}

// sendDatagram sends one datagram to a Unix socket. A path that starts with @ names an abstract socket.
func sendDatagram(path, state string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(5 * time.Second)); err != nil { // the write blocks while the socket's queue is full
		return err
	}
	_, err = conn.Write([]byte(state))
	return err
}
