package daemon

import "github.com/hashicorp/go-hclog"

// CheckFileLimit warns if the process may open fewer than want files. A server would then reject clients
// early, and in the worst case fail to open its own files.
func CheckFileLimit(log hclog.Logger, want uint64) {
	if limit, known := openFileLimit(); known && limit < want {
		log.Warn("open file limit is low; raise it with LimitNOFILE= under systemd or ulimit -Hn in a shell",
			"limit", limit, "recommended", want)
	}
}
