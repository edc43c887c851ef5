package client

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/system/process"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// A workerProcess identifies the process of a member. The program's owner cannot do that, because it may be any text.
// The zero value is an unknown process. tests/conformance/spread.json has the test cases that all clients share.
type workerProcess struct {
	host  string // a checksum of the host name
	pid   int
	nonce string // distinguishes the restarts of a container, which all have the same PID
}

var thisProcess = sync.OnceValue(func() workerProcess {
	name, err := os.Hostname()
	if err != nil {
		return workerProcess{}
	}
	return workerProcess{host: hostChecksum(name), pid: os.Getpid(), nonce: fmt.Sprintf("%x", rand.Uint32())}
})

func hostChecksum(name string) string { return fmt.Sprintf("%x", crc32.ChecksumIEEE([]byte(name))) }

// tag returns the end of a member's owner.
func (p workerProcess) tag() string {
	if p.host == "" {
		return ""
	}
	return fmt.Sprintf("@%s.%d.%s", p.host, p.pid, p.nonce)
}

var tagPattern = regexp.MustCompile(`@([0-9a-f]{1,8})\.([1-9][0-9]{0,8})\.([0-9a-f]{1,8})$`)

// processOf returns the process in a member's owner. It is unknown if the owner has no tag.
func processOf(member string) workerProcess {
	match := tagPattern.FindStringSubmatch(member)
	if match == nil {
		return workerProcess{}
	}
	pid, _ := strconv.Atoi(match[2]) // at most nine digits
	return workerProcess{host: match[1], pid: pid, nonce: match[3]}
}

// seesCrashed reports whether a member seems to have crashed on p's host within a TTL of its join. A mistake only delays a join.
func (p workerProcess) seesCrashed(member sema.Info) bool {
	other := processOf(member.Owner)
	isNeighbor := other.host == p.host && other != p
	isYoung := member.UpdatedAt.Sub(member.CreatedAt) < member.Timeout
	if !isNeighbor || !isYoung {
		return false
	}
	return other.pid == p.pid || process.HasEnded(other.pid)
}

// awaitCrashedMembers delays the join, for at most one TTL, until the crashed members of this host have expired or renewed.
// Otherwise each restart in a crash loop would take another share from the healthy workers, and block it for a TTL.
func (w *worker) awaitCrashedMembers(ctx context.Context, self workerProcess) {
	if self.host == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, w.opts.ttl())
	defer cancel()

	members := w.readLiveMembers(ctx)
	crashed := slices.DeleteFunc(slices.Clone(members), func(m sema.Info) bool { return !self.seesCrashed(m) })
	// Without another member, no worker would serve the free shards during the wait.
	mustWait := func() bool { return len(crashed) > 0 && len(crashed) < len(members) }
	if mustWait() {
		w.log.Warn("a worker on this host seems to have crashed soon after its start, joining after its TTL",
			"name", w.name, "member", crashed[0].Owner)
	}
	for mustWait() && wakeup.Sleep(ctx, spreadInterval) {
		members = w.readLiveMembers(ctx)
		crashed = slices.DeleteFunc(crashed, func(old sema.Info) bool { return !isStillSilent(old, members) })
	}
}

// isStillSilent reports whether a member is still in the group, and has not renewed since it was read.
func isStillSilent(old sema.Info, members []sema.Info) bool {
	return slices.ContainsFunc(members, func(m sema.Info) bool { return m.Token == old.Token && m.UpdatedAt.Equal(old.UpdatedAt) })
}

// readLiveMembers returns no members if the read fails. The join and the rounds then report the cause.
func (w *worker) readLiveMembers(ctx context.Context) []sema.Info {
	group, err := w.read(ctx, sema.GetRequest{Name: w.group, Holders: maxWorkers})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(group.Holders, func(m sema.Info) bool { return m.Expired })
}
