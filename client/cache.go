// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	lru "container/list"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// versionAt holds the metadata of a version that a delta save or an incremental restore needs.
type versionAt struct {
	agent      hawser.AgentID
	number     uint64
	generation hawser.Generation
	sha        hawser.Hash
	chain      record.Chain
	marks      *marks // intermediate hash states; may be nil
	crc        uint32 // CRC-32C of the state when the client hashed it; 0 if unknown
}

// before reports whether v is older than w, comparing generations first.
func (v versionAt) before(w versionAt) bool {
	return v.generation < w.generation || v.generation == w.generation && v.number < w.number
}

// stateCopy is the cached content of a version. It is immutable while it has users or is in the
// cache.
type stateCopy struct {
	versionAt
	state []byte
	users int // guarded by the cache's mutex
}

// vouchesFor reports whether state, which was copied from h, has the SHA-256 sha. It checks only
// the CRC, to avoid hashing again.
func (h *stateCopy) vouchesFor(state []byte, sha hawser.Hash) bool {
	return h.crc != 0 && h.sha == sha && h.crc == record.Checksum(state)
}

// cost returns the memory that h uses, including overhead.
func (h *stateCopy) cost() int64 { return int64(cap(h.state)) + 512 }

// cache is a size-limited LRU cache. For each agent, it holds the newest version that the client
// saved or restored.
type cache struct {
	max int64 // in bytes; 0 disables the cache
	// copying serializes the copying of large states, because a copy counts toward size only when
	// it is complete.
	copying sync.Mutex

	mu      sync.Mutex // guards the fields below and each entry's users
	size    int64
	entries map[hawser.AgentID]*lru.Element // of *stateCopy
	order   *lru.List                       // most recently used first
}

func newCache(limit int64) *cache {
	return &cache{max: max(limit, 0), entries: map[hawser.AgentID]*lru.Element{}, order: lru.New()}
}

// borrow returns the cached state of an agent, or nil. The caller must not modify it, and must pass
// it to [cache.giveBack].
func (c *cache) borrow(agent hawser.AgentID) *stateCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[agent]
	if e == nil {
		return nil
	}
	c.order.MoveToFront(e)
	h := e.Value.(*stateCopy)
	h.users++
	return h
}

// newest returns the number of the agent's cached version, or 0 if there is none.
func (c *cache) newest(agent hawser.AgentID) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[agent]; e != nil {
		return e.Value.(*stateCopy).number
	}
	return 0
}

func (c *cache) giveBack(h *stateCopy) {
	if h == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h.users--
}

// keep caches a copy of state, unless a newer version is cached.
func (c *cache) keep(v versionAt, state []byte) {
	if int64(len(state)) > c.max/16 {
		c.copying.Lock()
		defer c.copying.Unlock()
	}
	buf, wanted := c.make(v, len(state))
	if !wanted {
		return
	}
	h := &stateCopy{versionAt: v, state: append(buf, state...)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[v.agent]; e != nil { // another handle added it concurrently
		if v.before(e.Value.(*stateCopy).versionAt) {
			return
		}
		c.removeLocked(e)
	}
	c.size += h.cost()
	c.entries[v.agent] = c.order.PushFront(h)
	for c.size > c.max {
		c.removeLocked(c.order.Back())
	}
}

// make returns an empty buffer for n bytes of v's content, reusing the previous version's buffer if
// it fits. It returns false if v should not be cached or is already cached.
func (c *cache) make(v versionAt, n int) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var buf []byte
	if e := c.entries[v.agent]; e != nil {
		old := e.Value.(*stateCopy)
		switch {
		case v.before(old.versionAt):
			return nil, false
		case v.number == old.number && v.generation == old.generation && v.sha == old.sha:
			c.order.MoveToFront(e)
			return nil, false
		}
		c.removeLocked(e)
		if old.users == 0 && cap(old.state)/2 <= n {
			buf = old.state[:0]
		}
	}
	switch need := int64(n) + 512; {
	case need > c.max:
		return nil, false
	case n <= cap(buf):
		return buf, true
	case need > c.max/4:
		return make([]byte, 0, n), true
	default:
		return make([]byte, 0, n+n/16), true // states tend to grow
	}
}

// fork caches the state of source as version v, if their content is equal.
func (c *cache) fork(source hawser.AgentID, v versionAt) {
	h := c.borrow(source)
	defer c.giveBack(h)
	if h != nil && h.sha == v.sha && h.generation == v.generation {
		v.chain = h.chain // a fork shares its source's delta chain
		c.keep(v, h.state)
	}
}

func (c *cache) removeLocked(e *lru.Element) {
	h := c.order.Remove(e).(*stateCopy)
	c.size -= h.cost()
	delete(c.entries, h.agent)
}

// drop evicts h, unless it has already been replaced.
func (c *cache) drop(h *stateCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[h.agent]; e != nil && e.Value == h {
		c.removeLocked(e)
	}
}
