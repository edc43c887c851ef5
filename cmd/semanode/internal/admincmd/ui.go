package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/server/httpapi"
	"github.com/semanode/sema/internal/server/webui"
)

func NewUI() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "ui",
		Short:      "Open the web UI in a browser",
		SuggestFor: strings.Fields("web gui browser page dashboard console open"),
		Long: `Open a web UI that shows nodes, holders and waiters live, and lets you
revoke or force-release a lock. It runs until you press Ctrl-C.

The web UI has your permissions: this process sends its requests to the cluster
with your certificate or access token, which the browser never receives. The UI
is reachable only from this machine, and only with the full URL that is printed.

To use it from another machine, choose a port and forward it with ssh:

  ssh -L 7380:127.0.0.1:7380 HOST semanode ui --port 7380`,
		Example: `  semanode ui
  semanode ui --endpoints 10.0.0.1:7362,10.0.0.2:7362,10.0.0.3:7362 \
    --tls-ca ca.pem --tls-cert me.pem --tls-key me-key.pem`,
		Args: cobra.NoArgs,
	}
	port := cmd.Flags().Int("port", 0, "listen on port `N` of 127.0.0.1; 0 picks a free port")
	noBrowser := cmd.Flags().Bool("no-browser", false, "print the URL without opening a browser")
	r := &connect.Flags{Timeout: 10 * time.Second}
	r.AddEndpoints(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *port < 0 || *port > 65535 {
			return settings.Invalid("port", *port, "0 to 65535")
		}
		if err := r.Do(cmd, checkReachable); err != nil {
			return exit.UnlessInterrupted(cmd.Context(), err)
		}
		c, err := r.Open()
		if err != nil {
			return err
		}
		defer c.Close()
		return serveUI(cmd.Context(), c.Client, *port, !*noBrowser, cmd.OutOrStdout())
	}
	return cmd
}

// checkReachable returns an error if no node responds. It accepts a denied request, because a client
// that may not see the nodes may still see locks.
func checkReachable(ctx context.Context, c *client.Client) error {
	if _, err := c.Status(ctx); !errors.Is(err, sema.ErrDenied) {
		return err
	}
	return nil
}

// serveUI serves the web UI until ctx is done.
func serveUI(ctx context.Context, c *client.Client, port int, browse bool, out io.Writer) error {
	lis, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return err
	}
	stopping, stop := context.WithCancel(context.Background())
	defer stop()
	backend := func(*http.Request) httpapi.Backend { return newUIBackend(c) }
	auth := newUIAuth(httpapi.New(httpapi.Config{Backend: backend, Stopping: stopping, Page: webui.Handler()}))
	server := http.Server{Handler: auth, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10}
	at := "http://" + lis.Addr().String() + "/#"
	printed := at + auth.secret
	opened := at + auth.code
	served := make(chan error, 1)
	go func() { served <- server.Serve(lis) }()

	_, err = fmt.Fprintf(out, "Serving the web UI. Press Ctrl-C to stop.\n\n  %s\n\n", printed)
	if err == nil {
		if browse {
			openBrowser(opened)
		}
		select {
		case <-ctx.Done():
		case err = <-served:
			return err
		}
	}
	stop() // ends the watch streams
	within, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if server.Shutdown(within) != nil { // browsers keep unused connections open
		_ = server.Close() // the connections are closed even if this returns an error
	}
	<-served
	return err
}

// openBrowser opens a URL in the browser. It ignores failures, because the URL is also printed.
func openBrowser(address string) {
	opener := browserOpener(runtime.GOOS, os.Getenv)
	if opener == nil {
		return
	}
	cmd := exec.Command(opener[0], append(opener[1:], address)...)
	detach(cmd) // Ctrl-C in this terminal must not terminate the browser
	if cmd.Start() == nil {
		_ = cmd.Process.Release() // it may be the browser itself, which keeps running
	}
}

// browserOpener returns the command that opens a URL in the user's browser, or nil if there is no
// desktop.
func browserOpener(system string, env func(string) string) []string {
	switch {
	case system == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case system == "darwin" && env("SSH_CONNECTION") == "":
		return []string{"open"}
	case system != "darwin" && env("DISPLAY")+env("WAYLAND_DISPLAY")+env("BROWSER") != "": // editors set $BROWSER in remote terminals
		return []string{"xdg-open"}
	}
	return nil
}
