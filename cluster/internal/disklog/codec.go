package disklog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// codec adds a CRC-32C, little endian, in front of the entries that raft-wal's codec encodes. So
// reading a damaged entry always fails.
type codec struct{ wal.BinaryCodec }

// codecID identifies the codec in every segment. raft-wal refuses segments with another one.
const codecID = 0x53454d41_00000001 // "SEMA", 1

func (*codec) ID() uint64 { return codecID }

// Encode implements [wal.Codec]. raft-wal gives it a [bytes.Buffer] that is empty.
func (c *codec) Encode(entry *raft.Log, w io.Writer) error {
	buf, ok := w.(*bytes.Buffer)
	if !ok || buf.Len() > 0 {
		return fmt.Errorf("cannot encode a log entry to %T: want an empty *bytes.Buffer", w)
	}
	buf.Grow(4 + len(entry.Data) + len(entry.Extensions) + 64)
	buf.Write(make([]byte, 4))
	if err := c.BinaryCodec.Encode(entry, buf); err != nil {
		return err
	}
	body := buf.Bytes()
	binary.LittleEndian.PutUint32(body, crc32.Checksum(body[4:], castagnoli))
	return nil
}

func (c *codec) Decode(data []byte, entry *raft.Log) error {
	if len(data) < 4 {
		return fmt.Errorf("%w: entry too short (%d bytes)", errDamaged, len(data))
	}
	if crc32.Checksum(data[4:], castagnoli) != binary.LittleEndian.Uint32(data) {
		return fmt.Errorf("%w: checksum mismatch in an entry of %d bytes", errDamaged, len(data))
	}
	return c.BinaryCodec.Decode(data[4:], entry)
}
