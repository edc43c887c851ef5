package memdisk

import "github.com/hashicorp/raft"

func (h *handle) FirstIndex() (uint64, error) { return query(h, h.backend.FirstIndex) }

func (h *handle) LastIndex() (uint64, error) { return query(h, h.backend.LastIndex) }

func (h *handle) GetLog(index uint64, entry *raft.Log) error {
	return h.read(func() error { return h.backend.GetLog(index, entry) })
}

func (h *handle) StoreLog(entry *raft.Log) error { return h.StoreLogs([]*raft.Log{entry}) }

func (h *handle) StoreLogs(entries []*raft.Log) error {
	return h.write(entries, func() error { return h.backend.StoreLogs(entries) })
}

func (h *handle) DeleteRange(from, to uint64) error {
	return h.write(nil, func() error { return h.backend.DeleteRange(from, to) })
}

// IsMonotonic implements [raft.MonotonicLogStore]. The backend decides.
func (h *handle) IsMonotonic() bool {
	inner, ok := h.backend.(raft.MonotonicLogStore)
	return ok && inner.IsMonotonic()
}

func (h *handle) Set(key, value []byte) error {
	return h.write(nil, func() error { return h.backend.Set(key, value) })
}

func (h *handle) Get(key []byte) ([]byte, error) {
	return query(h, func() ([]byte, error) { return h.backend.Get(key) })
}

func (h *handle) SetUint64(key []byte, value uint64) error {
	return h.write(nil, func() error { return h.backend.SetUint64(key, value) })
}

func (h *handle) GetUint64(key []byte) (uint64, error) {
	return query(h, func() (uint64, error) { return h.backend.GetUint64(key) })
}
