package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

var tails = flag.Int("tails", testutil.Scale(2, 5), "number of runs for each kind of log corruption")

// The end of a stopped node's log is corrupted in various ways. The node must either start with every
// acknowledged lock, or fail with a one-line error that names the file.
func TestDamagedTails(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		t.Run(string(store), func(t *testing.T) {
			t.Parallel()
			t.Logf("-cutseed %d", *cutSeed)
			r := rand.New(rand.NewPCG(*cutSeed, 0))
			used, acked := directoryWithLocks(t, store)
			for _, kind := range []struct {
				name   string
				damage func(data []byte, at int) []byte // at is an offset within the written data
			}{
				{"truncated", func(data []byte, at int) []byte { return data[:at] }},
				{"truncated with trailing garbage", func(data []byte, at int) []byte {
					return append(data[:at], garbage(r, 1+r.IntN(4096))...)
				}},
				{"overwritten with garbage", func(data []byte, at int) []byte {
					return append(data[:at], garbage(r, len(data)-at)...)
				}},
				{"overwritten with zeros", func(data []byte, at int) []byte {
					clear(data[at:])
					return data
				}},
				{"zeroed sector", func(data []byte, at int) []byte {
					clear(data[at-at%512 : min(at-at%512+512, len(data))])
					return data
				}},
				{"flipped bit", func(data []byte, at int) []byte {
					data[at] ^= 1 << r.IntN(8)
					return data
				}},
			} {
				started := 0
				failed := 0
				for range *tails {
					cfg := copyDirectory(t, used)
					path := filepath.Join(cfg.DataDir, "raft.db")
					if store == cluster.WAL {
						path = newestSegment(t, cfg.DataDir)
					}
					data := readFile(t, path)
					end := len(strings.TrimRight(string(data), "\x00"))
					at := r.IntN(end)
					if r.IntN(2) == 0 {
						at = max(0, end-1-r.IntN(2000)) // within the latest appends
					}
					if err := os.WriteFile(path, kind.damage(data, at), 0o600); err != nil {
						t.Fatal(err)
					}
					switch lost, err := findLost(cfg, acked); {
					case err != nil && (strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), cfg.DataDir)):
						t.Errorf("%s at byte %d: want a one-line error that names the file, got %v", kind.name, at, err)
					case err != nil:
						failed++
					case lost != "":
						t.Errorf("%s at byte %d of %d: the node started without %s", kind.name, at, end, lost)
					default:
						started++
					}
				}
				t.Logf("%s: %d runs, %d intact starts, %d failed starts", kind.name, *tails, started, failed)
			}
		})
	}
}

func garbage(r *rand.Rand, n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(r.Uint32())
	}
	return data
}

// directoryWithLocks returns the configuration of a stopped node and the tokens of the locks that it
// acknowledged.
func directoryWithLocks(t *testing.T, store cluster.LogStore) (cluster.Config, map[string]uint64) {
	t.Helper()
	h := startRealHarness(t, 1, func(c *cluster.Config) {
		c.LogStore = store
		c.LogSegmentSize = 64 << 10
		c.GRPCAddr = ""
		c.RaftAddr = "127.0.0.1:0"
	})
	acked := map[string]uint64{}
	for i := range 300 {
		name := fmt.Sprintf("held/%d/%s", i, strings.Repeat("x", i%300))
		acked[name] = acquire(t, h.leader(), name, "alice", time.Hour).Token
	}
	h.close("n1")
	return h.cfgs["n1"], acked
}

// findLost opens the node and describes the first lock that it has lost, if any. It returns an error if
// the node does not start.
func findLost(cfg cluster.Config, want map[string]uint64) (string, error) {
	node, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		return "", err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := node.WaitLeader(ctx); err != nil {
		return "", err
	}
	if info, err := node.Acquire(ctx, "one more", "bob", time.Hour); err != nil || info.Status != sema.Acquired {
		return fmt.Sprintf("a working log: %+v, %v", info, err), nil
	}
	for name, token := range want {
		// A stale read is current after the acquire, and does not write to the log.
		if got, err := node.Backend().Get(ctx, sema.GetRequest{Name: name, Stale: true}); err != nil || got.Info.Token != token {
			return fmt.Sprintf("%s with token %d: %+v, %v", name, token, got.Info, err), nil
		}
	}
	return "", nil
}
