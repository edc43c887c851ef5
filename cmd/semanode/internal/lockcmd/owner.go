package lockcmd

import (
	"fmt"
	"os"
	"os/user"
)

// defaultOwner returns USER@HOST:PID.
func defaultOwner() string {
	who := "unknown"
	if u, err := user.Current(); err == nil {
		who = u.Username
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s@%s:%d", who, host, os.Getpid())
}
