package rediscmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/redis"
	"github.com/semanode/sema/internal/text/textfile"
)

// maxPasswordFile limits the size of a password file, including surrounding white space.
const maxPasswordFile = 4 << 10

// readPassword returns the password in a file, or "" if path is empty. An empty file is an error,
// because it would turn authentication off.
func readPassword(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	file, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the password file: %w", err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxPasswordFile+1))
	if err != nil {
		return "", fmt.Errorf("cannot read the password file: %w", err)
	}
	password := strings.TrimSpace(string(textfile.Plain(data)))
	if len(data) > maxPasswordFile || password == "" || len(password) > redis.MaxPasswordBytes || strings.ContainsAny(password, "\r\n") {
		return "", exit.Usagef("invalid password file %s: want one line of 1 to %d bytes", path, redis.MaxPasswordBytes)
	}
	return password, nil
}
