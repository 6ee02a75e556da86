// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	lru "container/list"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// versionAt is a version as far as a save by delta or a restore from a base
// needs to know it.
type versionAt struct {
	agent      hawser.AgentID
	number     uint64
	generation hawser.Generation
	sha        hawser.Hash
	chain      record.Chain
	marks      *marks // of its hash; nil for none
	crc        uint32 // CRC-32C of the state when the client hashed it; 0 for none
}

// before reports whether v is an older version than w, or of an older life of
// the cluster.
func (v versionAt) before(w versionAt) bool {
	return v.generation < w.generation || v.generation == w.generation && v.number < w.number
}

// stateCopy is the content of a version. Nobody writes to it while it has users or
// is in the cache.
type stateCopy struct {
	versionAt
	state []byte
	users int // guarded by the cache's mutex
}

// vouchesFor reports whether a copy of h's state has the SHA-256 sha, without hashing it again.
func (h *stateCopy) vouchesFor(state []byte, sha hawser.Hash) bool {
	return h.crc != 0 && h.sha == sha && h.crc == record.Checksum(state)
}

// cost returns the memory of a copy and what is around it.
func (h *stateCopy) cost() int64 { return int64(cap(h.state)) + 512 }

// cache keeps the content of the newest version that the client saved or
// restored of each agent, within a bound; what was not used for longest goes
// first.
type cache struct {
	max int64 // 0 keeps nothing
	// copying is held while a large state is copied: copies count only when they are complete.
	copying sync.Mutex

	mu      sync.Mutex // guards all below and the users of the copies
	size    int64
	entries map[hawser.AgentID]*lru.Element // of *stateCopy
	order   *lru.List                       // most recently used first
}

func newCache(limit int64) *cache {
	return &cache{max: max(limit, 0), entries: map[hawser.AgentID]*lru.Element{}, order: lru.New()}
}

// borrow returns the copy of an agent's state, or nil. The caller does not change
// the copy, and returns it with giveBack.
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

// newest returns the number of the version that is kept of an agent, 0 for none.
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

// keep keeps a copy of a version's content, unless a newer one is kept.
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
	if e := c.entries[v.agent]; e != nil { // kept by another handle meanwhile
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

// make returns an empty buffer for n bytes of v's content, that of the version
// before if it fits. It reports false if v is not to be kept, or is.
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
		return make([]byte, 0, n+n/16), true // histories grow
	}
}

// fork keeps the copy of source for v, if v is equal to it.
func (c *cache) fork(source hawser.AgentID, v versionAt) {
	h := c.borrow(source)
	defer c.giveBack(h)
	if h != nil && h.sha == v.sha && h.generation == v.generation {
		v.chain = h.chain // they share it
		c.keep(v, h.state)
	}
}

func (c *cache) removeLocked(e *lru.Element) {
	h := c.order.Remove(e).(*stateCopy)
	c.size -= h.cost()
	delete(c.entries, h.agent)
}

// drop forgets h, unless something else is kept in its place.
func (c *cache) drop(h *stateCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[h.agent]; e != nil && e.Value == h {
		c.removeLocked(e)
	}
}
