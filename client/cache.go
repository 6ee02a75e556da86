// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	lru "container/list"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// versionMeta holds the metadata of a version that a delta save or an incremental restore needs.
type versionMeta struct {
	agent      hawser.AgentID
	number     uint64
	generation hawser.Generation
	sha        hawser.Hash
	chain      record.Chain
	marks      *marks    // intermediate hash states; may be nil
	crc        uint32    // CRC-32C of the state when the client hashed it; 0 if unknown
	savedAt    time.Time // when this client saved the version; zero if it has only read it
}

// before reports whether v is older than w, comparing generations first.
func (v versionMeta) before(w versionMeta) bool {
	return v.generation < w.generation || v.generation == w.generation && v.number < w.number
}

// cachedState is the cached content of a version. It is immutable while it has users or is in the
// cache.
type cachedState struct {
	versionMeta
	state []byte
	users int // guarded by the cache's mutex
}

// matchesHash reports whether state, a copy of the cached state h, has the given SHA-256 hash. To
// avoid computing a SHA-256, it compares sha with the cached hash and checks the copy against the
// cached CRC.
func (h *cachedState) matchesHash(state []byte, sha hawser.Hash) bool {
	return h.crc != 0 && h.sha == sha && h.crc == record.Checksum(state)
}

// cost returns the memory that h uses, including overhead.
func (h *cachedState) cost() int64 { return int64(cap(h.state)) + 512 }

// cache is a size-limited LRU cache. For each agent, it holds the newest version that the client
// saved or restored.
type cache struct {
	max int64 // in bytes; 0 disables the cache
	// copyMu allows only one large state to be copied at a time, because the cache counts a copy
	// toward its size only when the copy is complete.
	copyMu sync.Mutex

	mu      sync.Mutex // guards the fields below and each entry's users
	size    int64
	entries map[hawser.AgentID]*lru.Element // each element's value is a *cachedState
	order   *lru.List                       // most recently used first
}

func newCache(limit int64) *cache {
	return &cache{max: max(limit, 0), entries: map[hawser.AgentID]*lru.Element{}, order: lru.New()}
}

// acquire returns the cached state of an agent, or nil. The caller must not modify it, and must pass
// it to [cache.release].
func (c *cache) acquire(agent hawser.AgentID) *cachedState {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[agent]
	if e == nil {
		return nil
	}
	c.order.MoveToFront(e)
	h := e.Value.(*cachedState)
	h.users++
	return h
}

// newest returns the number of the agent's cached version, or 0 if there is none.
func (c *cache) newest(agent hawser.AgentID) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[agent]; e != nil {
		return e.Value.(*cachedState).number
	}
	return 0
}

// savedWithin returns the agent's cached version if the client has saved it within maxAge, and otherwise nil.
func (c *cache) savedWithin(agent hawser.AgentID, maxAge time.Duration) *versionNumber {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[agent]
	if e == nil {
		return nil
	}
	h := e.Value.(*cachedState)
	if time.Since(h.savedAt) >= maxAge {
		return nil
	}
	return &versionNumber{h.generation, h.number}
}

func (c *cache) release(h *cachedState) {
	if h == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h.users--
}

// put caches a copy of state, unless a newer version is cached.
func (c *cache) put(v versionMeta, state []byte) {
	if int64(len(state)) > c.max/16 {
		c.copyMu.Lock()
		defer c.copyMu.Unlock()
	}
	buf, wanted := c.allocate(v, len(state))
	if !wanted {
		return
	}
	h := &cachedState{versionMeta: v, state: append(buf, state...)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[v.agent]; e != nil { // another handle cached this agent's state concurrently
		if v.before(e.Value.(*cachedState).versionMeta) {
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

// allocate returns an empty buffer for n bytes of v's content, reusing the previous version's buffer if
// it fits. It returns false if v should not be cached or is already cached.
func (c *cache) allocate(v versionMeta, n int) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var buf []byte
	if e := c.entries[v.agent]; e != nil {
		old := e.Value.(*cachedState)
		switch {
		case v.before(old.versionMeta):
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
		return make([]byte, 0, n+n/16), true // leave room, because states tend to grow
	}
}

// fork caches the state of a forked agent's first version v. It copies the cached state of the
// source agent, provided that this state has the same hash as v.
func (c *cache) fork(source hawser.AgentID, v versionMeta) {
	h := c.acquire(source)
	defer c.release(h)
	if h != nil && h.sha == v.sha && h.generation == v.generation {
		v.chain = h.chain // a fork shares its source's delta chain
		c.put(v, h.state)
	}
}

func (c *cache) removeLocked(e *lru.Element) {
	h := c.order.Remove(e).(*cachedState)
	c.size -= h.cost()
	delete(c.entries, h.agent)
}

// evict evicts h, unless it has already been replaced.
func (c *cache) evict(h *cachedState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[h.agent]; e != nil && e.Value == h {
		c.removeLocked(e)
	}
}
