// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/memo"
	"github.com/hawserdb/hawser/internal/codec/record"
)

func at(name string, number uint64) versionMeta {
	return versionMeta{
		agent: hawser.AgentID{Namespace: "default", Name: name}, number: number, generation: 1,
		sha: hawser.Hash{byte(number)}, chain: record.Chain{Keyframe: 1},
	}
}

// peek returns the number of an agent's cached version, or 0.
func (c *cache) peek(name string) uint64 {
	h := c.acquire(at(name, 0).agent)
	defer c.release(h)
	if h == nil {
		return 0
	}
	return h.number
}

// The cache never exceeds its limit, and keeps the most recently used entries.
func TestCache_IsBounded(t *testing.T) {
	const limit = 10_000
	c := newCache(limit)
	check := func() {
		t.Helper()
		var size int64
		for e := c.unpinned.Front(); e != nil; e = e.Next() {
			size += e.Value.(*cachedState).cost()
		}
		if size != c.unpinned.size || size > limit || len(c.entries) != c.unpinned.Len() {
			t.Fatalf("%d bytes counted, %d held, %d and %d entries", c.unpinned.size, size, len(c.entries), c.unpinned.Len())
		}
	}
	for i := range 200 {
		c.put(at(fmt.Sprint(i%13), uint64(i+1)), make([]byte, 100*(i%40)))
		check()
	}
	c = newCache(limit)
	for _, name := range []string{"a", "b", "c"} {
		c.put(at(name, 1), make([]byte, 2000))
	}
	if c.peek("a") == 0 { // reading agent "a" makes "b" the least recently used entry
		t.Fatal("a is gone")
	}
	c.put(at("d", 1), make([]byte, 2400))
	if c.peek("a") == 0 || c.peek("b") != 0 || c.peek("c") == 0 || c.peek("d") == 0 {
		t.Errorf("held: a %d, b %d, c %d, d %d", c.peek("a"), c.peek("b"), c.peek("c"), c.peek("d"))
	}
	c.put(at("a", 2), make([]byte, limit))
	if check(); c.peek("a") != 0 {
		t.Error("what is larger than the bound, or what came before it, is held")
	}
	none := newCache(-1)
	none.put(at("a", 1), nil)
	if none.peek("a") != 0 {
		t.Error("a disabled cache holds a state")
	}
}

// An entry is replaced only by a newer version or a later generation.
func TestCache_KeepsTheNewest(t *testing.T) {
	c := newCache(1 << 20)
	c.put(at("a", 5), []byte("five"))
	c.put(at("a", 4), []byte("four"))
	if c.peek("a") != 5 {
		t.Errorf("held: %d", c.peek("a"))
	}
	reborn := at("a", 3)
	reborn.generation = 2
	c.put(reborn, []byte("three"))
	if c.peek("a") != 3 {
		t.Errorf("held: %d", c.peek("a"))
	}
	h := c.acquire(reborn.agent)
	c.evict(h)
	c.release(h)
	if c.peek("a") != 0 || c.unpinned.size != 0 {
		t.Errorf("held after it was dropped: %d, %d bytes", c.peek("a"), c.unpinned.size)
	}
}

// The cache never overwrites a buffer that a caller is still using. It reuses an unused buffer for
// the agent's next version.
func TestCache_ReusesMemory(t *testing.T) {
	c := newCache(1 << 20)
	c.put(at("a", 1), bytes.Repeat([]byte("1"), 1000))
	h := c.acquire(at("a", 1).agent)
	c.put(at("a", 2), bytes.Repeat([]byte("2"), 1000))
	if !bytes.Equal(h.state, bytes.Repeat([]byte("1"), 1000)) {
		t.Errorf("the content changed in use: %.10q", h.state)
	}
	c.release(h)
	number := uint64(2)
	state := bytes.Repeat([]byte("3"), 1000)
	if allocs := testing.AllocsPerRun(100, func() {
		number++
		c.put(at("a", number), state)
	}); allocs > 3 { // allocations for the cache entry, but none for the content
		t.Errorf("%v allocations", allocs)
	}
	c.fork(at("a", 0).agent, at("b", number))
	if c.peek("b") != number {
		t.Errorf("the fork is not held: %d", c.peek("b"))
	}
	c.put(at("a", number+1), bytes.Repeat([]byte("4"), 1000))
	b := c.acquire(at("b", 0).agent)
	defer c.release(b)
	if !bytes.Equal(b.state, state) {
		t.Errorf("the fork's content changed with its source: %.10q", b.state)
	}
}

// Claim: the client reuses the hash of a cached state only if the state is unchanged since the
// client hashed it.
func TestCachedState_MatchesHashOnlyIfIntact(t *testing.T) {
	state, v := []byte("a state"), at("a", 1)
	if (&cachedState{versionMeta: v}).matchesHash(nil, v.sha) {
		t.Error("a copy without a checksum was taken")
	}
	v.crc = record.Checksum(state)
	h := &cachedState{versionMeta: v}
	if !h.matchesHash(state, v.sha) || h.matchesHash([]byte("a stale"), v.sha) || h.matchesHash(state, hawser.Hash{2}) {
		t.Error("want the intact copy of this version, and no other")
	}
}

// Claim: the default limit never evicts a pinned state, and pinned states do not use it up. An unpinned
// state is subject to the limit again.
func TestCache_KeepsPinnedStates(t *testing.T) {
	c := newCache(0)
	c.max = 10_000
	for i := range 20 {
		c.pin(at(fmt.Sprint(i), 0).agent)
		c.keep(at(fmt.Sprint(i), 1), make([]byte, 1000*i), i%2 == 0)
	}
	c.pin(at("19", 0).agent)
	c.put(at("other", 1), make([]byte, 2000))
	if len(c.entries) != 21 {
		t.Errorf("%d states are cached, want 21", len(c.entries))
	}
	for i := range 20 {
		c.unpin(at(fmt.Sprint(i), 0).agent)
	}
	if c.peek("19") == 0 {
		t.Error("a state that was pinned twice is evicted after one call of unpin")
	}
	c.unpin(at("19", 0).agent)
	if size := c.pinned.size + c.unpinned.size; size > c.max {
		t.Errorf("%d bytes are cached, want at most %d", size, c.max)
	}
	if len(c.pins) != 0 {
		t.Errorf("%d pins are left, want 0", len(c.pins))
	}
}

// Claim: an explicit limit includes pinned states, and evicts them last.
func TestCache_BoundsPinnedStates(t *testing.T) {
	c := newCache(10_000)
	for _, name := range []string{"a", "b", "c"} {
		c.pin(at(name, 0).agent)
	}
	for _, name := range []string{"a", "other", "b", "c"} {
		c.put(at(name, 1), make([]byte, 4000))
	}
	for name, want := range map[string]uint64{"a": 0, "other": 0, "b": 1, "c": 1} {
		if got := c.peek(name); got != want {
			t.Errorf("version %d of %s is cached, want %d", got, name, want)
		}
		if got := c.hasDropped(at(name, 0).agent); got != (name == "a") {
			t.Errorf("hasDropped(%s) = %t", name, got)
		}
	}
}

// Claim: the cache neither copies nor overwrites a shared state, and does not retain an overwritten one.
func TestCache_SharesStates(t *testing.T) {
	c := newCache(0)
	state := make([]byte, 2000)
	c.keep(at("a", 1), state, true)
	h := c.acquire(at("a", 0).agent)
	c.release(h)
	if &h.state[0] != &state[0] {
		t.Error("the cache has copied a shared state")
	}
	c.put(at("a", 2), bytes.Repeat([]byte("2"), 2000))
	if state[0] != 0 {
		t.Error("the cache has overwritten a shared state")
	}
	h = c.acquire(at("a", 0).agent)
	c.release(h)
	c.put(at("a", 3), bytes.Repeat([]byte("3"), 2000))
	if c.retain(h) {
		t.Error("retain accepts a state whose buffer holds another version")
	}
}

// Claim: trees stay within an explicit limit, take only their share from states, and nothing from pinned states.
func TestCache_BoundsTrees(t *testing.T) {
	_, _, tree, err := memo.Decode[string](fmt.Appendf(nil, "%q", bytes.Repeat([]byte("x"), 20_000)), nil)
	if err != nil {
		t.Fatal(err)
	}
	size := int64(tree.Size())
	c := newCache(8 * size)
	expectTrees := func(want int) {
		t.Helper()
		if got := len(c.trees); got != want {
			t.Errorf("the cache holds %d trees, want %d", got, want)
		}
		if got := c.sizeLocked(); got > c.max {
			t.Errorf("the cache holds %d bytes, want at most %d", got, c.max)
		}
	}
	for i := range 20 {
		c.putTree(at(fmt.Sprint(i), 1).agent, tree)
	}
	expectTrees(8)
	for i := range 20 {
		c.put(at(fmt.Sprint(i), 1), make([]byte, size/2))
	}
	expectTrees(2)
	if c.tree(at("19", 1).agent) != tree {
		t.Error("the newest tree was evicted")
	}
	c.pin(at("running", 1).agent)
	c.put(at("running", 1), make([]byte, 7*size+size/2))
	expectTrees(0)
	if c.peek("running") == 0 {
		t.Error("the pinned state was evicted")
	}
}
