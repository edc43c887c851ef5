package script

import (
	"container/list"
	"sync"
)

const (
	maxCachedScripts = 1024
	maxCachedBytes   = 32 << 20
)

// Cache compiles scripts and stores them by SHA-1. It evicts the least recently used. It is safe for concurrent use.
type Cache struct {
	compiling sync.Mutex // bounds the CPU and memory of the compiler without delaying stored scripts

	mu      sync.Mutex
	scripts map[string]*list.Element
	recent  list.List // of *Script, most recently used first
	bytes   int
}

// NewCache returns an empty cache.
func NewCache() *Cache { return &Cache{scripts: map[string]*list.Element{}} }

// Load compiles and stores a script, unless it is stored already. The text of an error is a complete error reply.
func (c *Cache) Load(source []byte) (*Script, error) {
	if len(source) > MaxSourceBytes {
		return nil, &LimitError{MaxSourceBytes, "bytes of source"}
	}
	sha := digestOf(source)
	if s := c.get(sha); s != nil {
		return s, nil
	}
	c.compiling.Lock()
	defer c.compiling.Unlock()
	if s := c.get(sha); s != nil {
		return s, nil
	}
	s, err := compile(source)
	if err != nil {
		return nil, err
	}
	s.sha = string(sha[:])
	c.add(s)
	return s, nil
}

// Find returns the stored script with the given source, or nil.
func (c *Cache) Find(source []byte) *Script { return c.get(digestOf(source)) }

// Lookup returns the script with the given hexadecimal SHA-1, in either case, or nil (reply with [NoScript]).
func (c *Cache) Lookup(sha []byte) *Script {
	var d digest
	if len(sha) != len(d) {
		return nil
	}
	for i, b := range sha {
		d[i] = toLower(b)
	}
	return c.get(d)
}

// Flush removes all scripts.
func (c *Cache) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.scripts)
	c.recent.Init()
	c.bytes = 0
}

// Size returns the number of stored scripts and an estimate of their memory.
func (c *Cache) Size() (scripts, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.scripts), c.bytes
}

func (c *Cache) get(sha digest) *Script {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.scripts[string(sha[:])]
	if e == nil {
		return nil
	}
	c.recent.MoveToFront(e)
	return e.Value.(*Script)
}

func (c *Cache) add(s *Script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scripts[s.sha] = c.recent.PushFront(s)
	c.bytes += s.size
	for len(c.scripts) > maxCachedScripts || c.bytes > maxCachedBytes {
		oldest := c.recent.Remove(c.recent.Back()).(*Script)
		delete(c.scripts, oldest.sha)
		c.bytes -= oldest.size
	}
}
