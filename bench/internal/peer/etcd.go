//go:build unix

package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// etcd is a cluster of three etcd servers.
type etcd struct {
	// tuned sets an election timeout of 400 ms and a heartbeat of 40 ms, less than half of the
	// defaults.
	tuned bool
}

// TunedEtcd returns etcd with a short election timeout, for the failover measurements.
func TunedEtcd() Peer { return &etcd{tuned: true} }

func (*etcd) Name() string { return "etcd" }

func (*etcd) Columns(c workload.Case) []string { return columns(new(etcdRunning).Variants(c)) }

func (e *etcd) Find(context.Context) (About, error) {
	about := About{Name: "etcd", Version: version.Version, Settings: "three processes running the embedded server; default settings"}
	if e.tuned {
		about.Name = "etcd, tuned"
		about.Settings = "election timeout 400 ms and heartbeat 40 ms"
	}
	return about, nil
}

func (e *etcd) Start(ctx context.Context, dir string, opts Options) (_ Running, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	ids := opts.nodeIDs()
	listenClients, endpoints, err := opts.nodeAddrs()
	if err != nil {
		return nil, err
	}
	listenPeers, peers, err := opts.nodeAddrs()
	if err != nil {
		return nil, err
	}
	r := &etcdRunning{endpoints: endpoints}
	scheme := "http://"
	var flags []string
	if opts.TLS {
		certs, err := newCertificates(dir)
		if err != nil {
			return nil, err
		}
		r.tls = certs.client
		r.clientFiles = certs.clientFiles
		scheme = "https://"
		flags = []string{"-ca", certs.ca, "-cert", certs.cert, "-key", certs.key}
	}
	var specs []proc.Spec
	for i, id := range ids {
		args := append([]string{"peer", "etcd", "-name", id, "-dir", filepath.Join(dir, id), "-clients", scheme + r.endpoints[i],
			"-listen-clients", listenClients[i], "-listen-peers", listenPeers[i],
			"-peers", scheme + peers[i], "-cluster", pairs(ids, peers, scheme)}, flags...)
		if e.tuned {
			args = append(args, "-election", "400", "-heartbeat", "40")
		}
		specs = append(specs, opts.nodeSpec(id, self, args, etcdReady))
	}
	if r.nodes, err = startNodes(ctx, specs); err != nil {
		return nil, err
	}
	if r.admin, err = r.client(r.endpoints...); err == nil {
		err = r.WaitCaughtUp(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	return r, nil
}

type etcdRunning struct {
	nodes
	endpoints   []string
	tls         *tls.Config // nil without Options.TLS
	clientFiles *TLSFiles   // nil without Options.TLS
	admin       *clientv3.Client
}

var (
	_ Cluster = (*etcdRunning)(nil)
	_ Indexer = (*etcdRunning)(nil)
)

func (r *etcdRunning) client(endpoints ...string) (*clientv3.Client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: r.tls, Logger: zap.NewNop()})
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	return c, nil
}

func (r *etcdRunning) Stop() error {
	var err error
	if r.admin != nil {
		err = r.admin.Close()
	}
	return errors.Join(err, r.stop())
}

// Variants implements [Running]. Native clients connect to the leader, as Sema's do.
func (r *etcdRunning) Variants(c workload.Case) []Variant {
	if c.Clients == workload.Processes {
		return []Variant{{Column: "etcd, txn", Target: func(ctx context.Context) (Target, error) {
			endpoints, err := leaderFirst(ctx, r, r.endpoints)
			return Target{"etcd", endpoints}, err
		}}}
	}
	if c.Clients == workload.Redsync || c.Clients.External() {
		return nil
	}
	if c.Clients.OverHTTP() {
		return []Variant{
			httpVariant("etcd, txn", c.Clients, r, r.endpoints, r.crashed, r.newTxnOverHTTP),
			httpVariant("etcd, lock", c.Clients, r, r.endpoints, r.crashed, r.newLockOverHTTP),
		}
	}
	variant := func(column string, locker etcdLockerFunc) Variant {
		return Variant{Column: column, Open: func(ctx context.Context, workers int) (*Access, error) {
			endpoints, err := leaderFirst(ctx, r, r.endpoints)
			if err != nil {
				return nil, err
			}
			return r.open(ctx, c.Clients.Count(workers), endpoints[:1], locker)
		}}
	}
	switch c.Mode {
	case load.Cycle:
		return []Variant{variant("etcd, txn", newEtcdTxn), variant("etcd, Mutex", newEtcdMutex)}
	case load.Handoff:
		return []Variant{variant("etcd, Mutex", newEtcdWaiter)}
	case load.Poll:
		return []Variant{variant("etcd, txn", newEtcdTxn), variant("etcd, read first", newEtcdReader)}
	case workload.Transfers, workload.HotTransfers:
		return []Variant{variant("etcd, nested", etcdTransfers(c.Accounts()))}
	}
	return nil
}

func (r *etcdRunning) Endpoints() []string { return r.endpoints }

func (r *etcdRunning) ClientFiles() *TLSFiles { return r.clientFiles }

func (r *etcdRunning) Pids(ctx context.Context) ([]int, error) { return leaderFirst(ctx, r, r.pids()) }

// status returns the status of every node and the index of the leader.
func (r *etcdRunning) status(ctx context.Context) (all []*clientv3.StatusResponse, leader int, err error) {
	leader = -1
	for i, endpoint := range r.endpoints {
		s, err := r.admin.Status(ctx, endpoint)
		if err != nil {
			return nil, 0, err
		}
		if s.Leader == s.Header.MemberId {
			leader = i
		}
		all = append(all, s)
	}
	if leader < 0 {
		return nil, 0, errors.New("etcd has no leader")
	}
	return all, leader, nil
}

func (r *etcdRunning) Leader(ctx context.Context) (int, error) {
	_, leader, err := r.status(ctx)
	return leader, err
}

func (r *etcdRunning) Term(ctx context.Context) (term uint64, err error) {
	all, _, err := r.status(ctx)
	for _, s := range all {
		term = max(term, s.RaftTerm)
	}
	return term, err
}

func (r *etcdRunning) LogIndex(ctx context.Context) (uint64, error) {
	all, leader, err := r.status(ctx)
	if err != nil {
		return 0, err
	}
	return all[leader].RaftIndex, nil
}

func (r *etcdRunning) WaitCaughtUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return until(ctx, "wait for all etcd nodes to catch up", func() error {
		statusCtx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		all, leader, err := r.status(statusCtx)
		if err != nil {
			return err
		}
		for i, s := range all {
			if s.Leader != all[leader].Leader || s.RaftAppliedIndex < all[leader].RaftIndex {
				return fmt.Errorf("node %d is behind", i+1)
			}
		}
		return nil
	})
}
