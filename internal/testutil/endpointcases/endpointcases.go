// Package endpointcases reads tests/conformance/endpoints.json, the endpoints that all clients must read in the same way.
package endpointcases

import (
	"encoding/json"
	"net"
	"os"
	"strconv"
	"testing"
)

// A Case is an endpoint and its meaning in Go.
type Case struct {
	Text string
	Addr string // empty if the endpoint is invalid
	TLS  bool
}

// Read returns the cases in the file at path. Endpoints with a path are invalid, because gRPC has no base path.
func Read(t testing.TB, path string) (cases []Case) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Valid []struct {
			Text, Host, Path string
			Port             int
			TLS              bool
		}
		Invalid []string
	}
	if err := json.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	for _, text := range file.Invalid {
		cases = append(cases, Case{Text: text})
	}
	for _, valid := range file.Valid {
		c := Case{Text: valid.Text}
		if valid.Path == "" {
			c.Addr = net.JoinHostPort(valid.Host, strconv.Itoa(valid.Port))
			c.TLS = valid.TLS
		}
		cases = append(cases, c)
	}
	return cases
}
