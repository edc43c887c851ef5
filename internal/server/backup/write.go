package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// A backup file consists of these parts. Integers are big endian.
//
//	8 bytes   magic
//	4 bytes   version
//	4 bytes   header length, followed by the header (sema.v1.BackupHeader)
//	4 bytes   frame length, followed by a part of the snapshot; repeated
//	4 bytes   zero
//	32 bytes  SHA-256 of all preceding bytes
const (
	magic         = "SEMABKUP"
	version       = 1
	maxFrameBytes = 1 << 20
	frameBytes    = 64 << 10 // size of the frames that Write produces
)

// Write writes a backup with header h, calling state to write the snapshot. The output is a valid
// backup only if Write returns nil. Output is written in chunks of about 64 KiB.
func Write(to io.Writer, h Header, state func(io.Writer) error) error {
	header, err := h.encode()
	if err != nil {
		return err
	}
	sum := sha256.New()
	out := bufio.NewWriterSize(to, frameBytes+4)
	w := io.MultiWriter(out, sum)
	start := binary.BigEndian.AppendUint32([]byte(magic), version)
	start = binary.BigEndian.AppendUint32(start, uint32(len(header)))
	if _, err := w.Write(append(start, header...)); err != nil {
		return err
	}
	frames := bufio.NewWriterSize(frameWriter{w}, frameBytes)
	if err := state(frames); err != nil {
		return err
	}
	if err := frames.Flush(); err != nil {
		return err
	}
	if _, err := w.Write(make([]byte, 4)); err != nil {
		return err
	}
	if _, err := out.Write(sum.Sum(nil)); err != nil {
		return err
	}
	return out.Flush()
}

// frameWriter splits its input into frames.
type frameWriter struct{ to io.Writer }

func (w frameWriter) Write(p []byte) (int, error) {
	done := 0
	for part := range slices.Chunk(p, frameBytes) {
		var length [4]byte
		binary.BigEndian.PutUint32(length[:], uint32(len(part)))
		for _, b := range [][]byte{length[:], part} {
			if _, err := w.to.Write(b); err != nil {
				return done, fmt.Errorf("backup: %w", err)
			}
		}
		done += len(part)
	}
	return done, nil
}
