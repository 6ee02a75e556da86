// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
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
	// isShared is set if code outside the cache may read state at any time, so that it must not be reused.
	isShared bool
	// The cache's mutex guards the fields below. isReused is set once state holds another version.
	users    int
	isReused bool
}

// matchesHash reports whether state, a copy of the cached state h, has the given SHA-256 hash. To
// avoid computing a SHA-256, it compares sha with the cached hash and checks the copy against the
// cached CRC.
func (h *cachedState) matchesHash(state []byte, sha hawser.Hash) bool {
	return h.crc != 0 && h.sha == sha && h.crc == record.Checksum(state)
}

// entryOverhead is the memory in bytes that an entry of the cache needs besides its state.
const entryOverhead = 512

// cost returns the memory that h uses, including overhead.
func (h *cachedState) cost() int64 { return int64(cap(h.state)) + entryOverhead }

// cache is a size-limited LRU cache. For each agent, it holds the newest version that the client
// saved or restored. The states of pinned agents are evicted last, and only for an explicit limit.
type cache struct {
	max int64 // in bytes; 0 disables the cache
	// isExplicit is set if the program has chosen max. Otherwise pinned states do not count toward max.
	isExplicit bool
	// copyMu allows only one large state to be copied at a time, because the cache counts a copy
	// toward its size only when the copy is complete.
	copyMu sync.Mutex

	mu      sync.Mutex                      // guards the fields below and each entry's users
	entries map[hawser.AgentID]*lru.Element // each element's value is a *cachedState
	// Invariant: an entry is in pinned if its agent is in pins, and otherwise in unpinned.
	pinned, unpinned stateList
	pins             map[hawser.AgentID]*pin
	// trees holds the elements of decoded, whose values are of type cachedTree.
	trees   map[hawser.AgentID]*lru.Element
	decoded stateList
}

// stateList lists cached states, the most recently used first.
type stateList struct {
	lru.List

	size int64 // the total cost of the states
}

// pin describes an agent that this process runs or waits for.
type pin struct {
	count int
	// isDropped is set if the limit has excluded the agent's newest state.
	isDropped bool
}

// newCache returns a cache for a value of [Config.MaxCachedBytes].
func newCache(limit int64) *cache {
	return &cache{
		max: max(cmp.Or(limit, DefaultCachedBytes), 0), isExplicit: limit != 0,
		entries: map[hawser.AgentID]*lru.Element{}, pins: map[hawser.AgentID]*pin{}, trees: map[hawser.AgentID]*lru.Element{},
	}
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
	c.listLocked(agent).MoveToFront(e)
	h := e.Value.(*cachedState)
	h.users++
	return h
}

// retain is like [cache.acquire] for a state that may have left the cache. It returns false if the
// content of h is gone.
func (c *cache) retain(h *cachedState) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.isReused {
		return false
	}
	h.users++
	return true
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
	if buf, wanted := c.allocate(v, len(state)); wanted {
		c.insert(&cachedState{versionMeta: v, state: append(buf, state...)})
	}
}

// keep is like [cache.put]. If isShared is set, state is never modified, so the cache needs no copy. A small
// state is still copied, because that reuses memory, and so is a state in a much larger buffer.
func (c *cache) keep(v versionMeta, state []byte, isShared bool) {
	isWasteful := cap(state)-len(state) > len(state)/4
	if !isShared || len(state) < minDeltaSize || isWasteful {
		c.put(v, state)
		return
	}
	c.insert(&cachedState{versionMeta: v, state: state, isShared: true})
}

// insert caches h, unless its version or a newer one is cached.
func (c *cache) insert(h *cachedState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, isNewer := c.supersedeLocked(h.versionMeta); isNewer && c.admitLocked(h.agent, h.cost()) {
		c.addLocked(h)
		c.trimLocked()
	}
}

// supersedeLocked reports whether v is newer than the agent's cached version. In that case it removes
// the cached version, and returns it if there was one.
func (c *cache) supersedeLocked(v versionMeta) (old *cachedState, isNewer bool) {
	e := c.entries[v.agent]
	if e == nil {
		return nil, true
	}
	old = e.Value.(*cachedState)
	if v.before(old.versionMeta) {
		return nil, false
	}
	if v.number == old.number && v.generation == old.generation && v.sha == old.sha {
		c.listLocked(v.agent).MoveToFront(e)
		return nil, false
	}
	return c.removeLocked(e), true
}

// admitLocked reports whether the limit allows a state of the given cost, and records that in the agent's pin.
func (c *cache) admitLocked(agent hawser.AgentID, cost int64) bool {
	p := c.pins[agent]
	if p == nil {
		return cost <= c.max
	}
	p.isDropped = c.isExplicit && cost > c.max
	return !p.isDropped
}

// allocate returns an empty buffer for n bytes of v's content, reusing the previous version's buffer if
// it fits. It returns false if v should not be cached or is already cached.
func (c *cache) allocate(v versionMeta, n int) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, isNewer := c.supersedeLocked(v)
	need := int64(n) + entryOverhead
	if !isNewer || !c.admitLocked(v.agent, need) {
		return nil, false
	}
	isFree := old != nil && old.users == 0 && !old.isShared
	switch {
	case isFree && cap(old.state)/2 <= n && n <= cap(old.state):
		old.isReused = true
		return old.state[:0], true
	case need > c.max/4, c.pins[v.agent] != nil: // a runner's next save needs no buffer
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

// listLocked returns the list for the agent's state.
func (c *cache) listLocked(agent hawser.AgentID) *stateList {
	if c.pins[agent] != nil {
		return &c.pinned
	}
	return &c.unpinned
}

func (c *cache) addLocked(h *cachedState) {
	list := c.listLocked(h.agent)
	list.size += h.cost()
	c.entries[h.agent] = list.PushFront(h)
}

func (c *cache) removeLocked(e *lru.Element) *cachedState {
	h := e.Value.(*cachedState)
	list := c.listLocked(h.agent)
	list.Remove(e)
	list.size -= h.cost()
	delete(c.entries, h.agent)
	return h
}

// sizeLocked returns the cost of the states and trees that count toward the limit.
func (c *cache) sizeLocked() int64 {
	if c.isExplicit {
		return c.unpinned.size + c.pinned.size + c.decoded.size
	}
	return c.unpinned.size
}

// trimLocked evicts states until the cache is within its limit.
func (c *cache) trimLocked() {
	c.trimTreesLocked()
	for c.sizeLocked() > c.max {
		h := c.removeLocked(cmp.Or(c.unpinned.Back(), c.pinned.Back()))
		if p := c.pins[h.agent]; p != nil {
			p.isDropped = true
		}
	}
}

// pin protects the agent's states from eviction, until as many calls of unpin have followed.
func (c *cache) pin(agent hawser.AgentID) { c.changePins(agent, 1) }

func (c *cache) unpin(agent hawser.AgentID) { c.changePins(agent, -1) }

// changePins adds change to the agent's count of pins, and moves its state to the right list.
func (c *cache) changePins(agent hawser.AgentID, change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var h *cachedState
	if e := c.entries[agent]; e != nil {
		h = c.removeLocked(e)
	}
	if c.pins[agent] == nil {
		c.pins[agent] = &pin{}
	}
	c.pins[agent].count += change
	if c.pins[agent].count == 0 {
		delete(c.pins, agent)
	}
	if h != nil && c.admitLocked(agent, h.cost()) {
		c.addLocked(h)
		c.trimLocked()
	}
}

// hasDropped reports whether the limit has excluded the newest state of a pinned agent.
func (c *cache) hasDropped(agent hawser.AgentID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pins[agent]
	return p != nil && p.isDropped
}

// evict evicts h, unless it has already been replaced.
func (c *cache) evict(h *cachedState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[h.agent]; e != nil && e.Value == h {
		c.removeLocked(e)
	}
}
