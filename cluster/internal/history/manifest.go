package history

import (
	"encoding/json"
	"errors"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host/files"
)

// The manifest is "SEMH", the format version, the CRC-32C of the rest, and a JSON object.
const (
	manifestName       = "manifest"
	manifestHeaderSize = 12
	maxManifestSize    = 16 << 20
)

// A manifest lists the files and gaps that together cover the log up to a position.
type manifest struct {
	Disk     string           `json:"disk,omitempty"` // Config.Disk
	Position position         `json:"position"`
	Closed   bool             `json:"closed"` // the node shut down gracefully
	Gaps     []gap            `json:"gaps"`
	Pauses   pauses           `json:"pauses,omitempty"`
	Files    [streams][]*file `json:"files"` // oldest first
}

// position is the stored form of [fsm.Progress].
type position struct {
	Index     uint64   `json:"index"`
	Wall      int64    `json:"time"`
	Clock     fsm.Time `json:"clock"`
	LastToken uint64   `json:"lastToken"`
	Active    int      `json:"active"`
	Waits     uint64   `json:"waits"`
}

// startsGeneration reports whether p is in a cluster that was restored from a backup and has granted no lock since.
func (p position) startsGeneration() bool {
	return p.LastToken != 0 && p.LastToken%(1<<fsm.TokenShift) == 0
}

// A file is a part of a stream.
type file struct {
	Name string `json:"name"`
	Size int64  `json:"size"` // the committed bytes
	From int64  `json:"from"` // the earliest end of a lock
	To   int64  `json:"to"`   // the latest

	blocks  int  // the number of its blocks in the stream
	damaged bool // some of it could not be read at startup
}

func (m *manifest) write(dir files.FS) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return dir.Replace(manifestName, append(le.AppendUint32(le.AppendUint32([]byte(magic), formatVersion), checksum(body)), body...))
}

func readManifest(dir files.FS, size int64) (m manifest, err error) {
	r, err := dir.Open(manifestName)
	if err != nil {
		return m, err
	}
	defer r.Close()
	if size < manifestHeaderSize || size > maxManifestSize {
		return m, errMalformed
	}
	data := make([]byte, size)
	switch _, err := r.ReadAt(data, 0); {
	case err != nil:
		return m, err
	case string(data[:4]) != magic:
		return m, errMalformed
	case le.Uint32(data[4:]) != formatVersion:
		return m, versionError(le.Uint32(data[4:]))
	case le.Uint32(data[8:]) != checksum(data[manifestHeaderSize:]):
		return m, errChecksum
	}
	err = json.Unmarshal(data[manifestHeaderSize:], &m)
	for stream, list := range m.Files {
		for _, f := range list {
			if f == nil || f.Size < 0 || fileNumber(stream, f.Name) == 0 {
				return manifest{}, errMalformed
			}
		}
	}
	if err != nil {
		return manifest{}, errors.Join(errMalformed, err)
	}
	return m, nil
}
