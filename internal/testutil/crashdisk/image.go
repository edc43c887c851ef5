//go:build linux

package crashdisk

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
)

const blockSize = 4096

// Image is the content of a disk. It refers to blocks that never change, so that copies are cheap
// and share most of them. A nil block is all zeros, as most blocks of a disk are.
type Image struct {
	size   int
	blocks []*[blockSize]byte
}

func emptyImage(size int) Image {
	return Image{size, make([]*[blockSize]byte, (size+blockSize-1)/blockSize)}
}

func (i Image) clone() Image { return Image{i.size, slices.Clone(i.blocks)} }

func readImage(f *os.File, size int) (Image, error) {
	i := emptyImage(size)
	buf := make([]byte, 256*blockSize)
	for at := 0; at < size; at += len(buf) {
		clear(buf)
		if _, err := f.ReadAt(buf, int64(at)); err != nil && !errors.Is(err, io.EOF) {
			return i, err
		}
		for from := 0; from < len(buf) && at+from < size; from += blockSize {
			if block := [blockSize]byte(buf[from:]); block != [blockSize]byte{} {
				i.blocks[(at+from)/blockSize] = &block
			}
		}
	}
	return i, nil
}

func (i Image) write(at int, data []byte) {
	for len(data) > 0 && at < i.size {
		number := at / blockSize
		from := at % blockSize
		block := new([blockSize]byte)
		if old := i.blocks[number]; old != nil {
			*block = *old
		}
		n := copy(block[from:], data)
		i.blocks[number] = block
		at += n
		data = data[n:]
	}
}

func (i Image) read(at, n int) []byte {
	var out bytes.Buffer
	for end := min(at+n, i.size); at < end; {
		number := at / blockSize
		from := at % blockSize
		upto := min(blockSize, from+end-at)
		if block := i.blocks[number]; block != nil {
			out.Write(block[from:upto])
		} else {
			out.Write(make([]byte, upto-from))
		}
		at += upto - from
	}
	return out.Bytes()
}
