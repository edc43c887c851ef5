package rediscmd

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/semanode/sema/cmd/semanode/internal/daemon"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/text/secret"
)

const (
	defaultPort = "6390"
	unixPrefix  = "unix:"
)

// Address is a TCP address or the path of a Unix socket.
type Address struct{ tcp, path string }

// ParseAddress parses the value of a flag: HOST:PORT, an IP address, or unix:PATH.
func ParseAddress(flag, text string) (Address, error) {
	if path, ok := strings.CutPrefix(text, unixPrefix); ok {
		if strings.HasPrefix(path, "///") { // the URL form
			path = path[2:]
		}
		if path == "" || path[0] == '@' || path[0] == 0 { // an abstract socket has no permissions
			return Address{}, settings.Invalid(flag, text, "the path of a file after %s", unixPrefix)
		}
		return Address{path: path}, nil
	}
	if net.ParseIP(text) != nil {
		return Address{tcp: net.JoinHostPort(text, defaultPort)}, nil
	}
	if at := strings.LastIndex(text, "@"); at >= 0 {
		return Address{}, exit.Usagef("invalid %s %q: want an address without a user name or password", flag, secret.Hidden+text[at:])
	}
	addr, err := hostport.Listen(text)
	if err != nil || !settings.HasPort(addr) || strings.Contains(text, "/") { // a scheme such as https would not enable TLS
		return Address{}, settings.Invalid(flag, text, "HOST:PORT, an IP address, or unix:PATH")
	}
	return Address{tcp: addr}, nil
}

// Local reports whether only this machine can reach the address.
func (a Address) Local() bool { return a.path != "" || daemon.OnLoopback(a.tcp) }

func (a Address) listen(ctx context.Context, mode socketMode) (net.Listener, error) {
	if a.path != "" {
		return listenUnix(ctx, a.path, mode)
	}
	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", a.tcp)
	if err == nil && a.Local() && !daemon.OnLoopback(lis.Addr().String()) {
		lis.Close()
		return nil, fmt.Errorf("%s resolves to %s, which is not a loopback address: use 127.0.0.1", a.tcp, lis.Addr())
	}
	return lis, err
}
