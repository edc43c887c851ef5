package rediscmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/redis"
)

// readPassword returns the password in a file, or "" if path is empty. An empty file is an error,
// because it would turn authentication off.
func readPassword(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	data, err := textfile.ReadText(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the password file: %w", err)
	}
	password := strings.TrimSpace(string(data))
	if password == "" || len(password) > redis.MaxPasswordBytes || strings.ContainsAny(password, "\r\n") {
		return "", exit.Usagef("invalid password file %s: want one line of 1 to %d bytes", path, redis.MaxPasswordBytes)
	}
	return password, nil
}

// reloadPassword reads the password file again, if there is one. After an error, the previous password stays valid.
func (g *Gateway) reloadPassword(path string) {
	if path == "" {
		return
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // reading a pipe could block forever
		g.log.Warn("keeping the previous password: only a regular file can be reloaded", "file", path)
	} else if password, err := readPassword(path); err != nil {
		g.log.Error("keeping the previous password", "error", err)
	} else {
		g.server.SetPassword(password)
		g.log.Info("reloaded the password", "file", path)
	}
}
