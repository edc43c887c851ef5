//go:build unix

package peer

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"

	"go.etcd.io/etcd/server/v3/embed"
)

// etcdReady is the line that a node prints when it is ready for requests.
const etcdReady = "etcd is ready"

// serveEtcd runs one etcd server until ctx ends, with the same code and defaults as the etcd binary.
// The benchmark re-executes itself to run each server in its own process.
func serveEtcd(ctx context.Context, args []string, out io.Writer) error {
	cfg, err := etcdConfig(args)
	if err != nil {
		return err
	}
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		return fmt.Errorf("start etcd: %w", err)
	}
	defer server.Close() // transfers leadership, as the etcd binary does on SIGTERM
	select {
	case <-server.Server.ReadyNotify():
		fmt.Fprintln(out, etcdReady)
	case err := <-server.Err():
		return err
	case <-ctx.Done():
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-server.Err():
		return err
	}
}

func etcdConfig(args []string) (*embed.Config, error) {
	cfg := embed.NewConfig()
	cfg.LogLevel = "warn"
	cfg.LogOutputs = []string{"stderr"}
	flags := flag.NewFlagSet("etcd", flag.ContinueOnError)
	flags.StringVar(&cfg.Name, "name", "", "")
	flags.StringVar(&cfg.Dir, "dir", "", "")
	flags.StringVar(&cfg.InitialCluster, "cluster", "", "")
	flags.UintVar(&cfg.ElectionMs, "election", cfg.ElectionMs, "")
	flags.UintVar(&cfg.TickMs, "heartbeat", cfg.TickMs, "")
	flags.StringVar(&cfg.ClientTLSInfo.TrustedCAFile, "ca", "", "")
	flags.StringVar(&cfg.ClientTLSInfo.CertFile, "cert", "", "")
	flags.StringVar(&cfg.ClientTLSInfo.KeyFile, "key", "", "")
	clients := flags.String("clients", "", "")
	peers := flags.String("peers", "", "")
	listenClients := flags.String("listen-clients", "", "")
	listenPeers := flags.String("listen-peers", "", "")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if cfg.ClientTLSInfo.CertFile != "" {
		cfg.ClientTLSInfo.ClientCertAuth = true
		cfg.PeerTLSInfo = cfg.ClientTLSInfo
	}
	client, errC := url.Parse(*clients)
	peer, errP := url.Parse(*peers)
	if err := errors.Join(errC, errP); err != nil {
		return nil, err
	}
	cfg.ListenClientUrls = []url.URL{{Scheme: client.Scheme, Host: *listenClients}}
	cfg.AdvertiseClientUrls = []url.URL{*client}
	cfg.ListenPeerUrls = []url.URL{{Scheme: peer.Scheme, Host: *listenPeers}}
	cfg.AdvertisePeerUrls = []url.URL{*peer}
	return cfg, nil
}
