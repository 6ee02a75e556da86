// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"
)

// Claim: a pool with two keys accepts messages encrypted with either key. A pool with only one of
// the keys accepts the first pool's messages once the first pool sends with that key.
func TestPool_TwoKeys(t *testing.T) {
	other := bytes.Repeat([]byte{8}, 32)
	var useOther atomic.Bool
	useOther.Store(true)
	a := start(t, "a", func(c *Config) { c.OtherKey, c.UseOther = other, useOther.Load })
	b := start(t, "b", seeded(a.Address()), func(c *Config) { c.Key = other })
	within(t, 20*time.Second, "the one with the other key is heard, and hears", func() bool { return sees(a, "a", "b") && sees(b, "a", "b") })
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	useOther.Store(false)
	c := start(t, "c", seeded(a.Address()))
	within(t, 20*time.Second, "so does the one with the first", func() bool { return sees(a, "a", "c") && sees(c, "a", "c") })
}

// Claim: a running pool rotates its key through a two-key phase without losing members. A node with
// only the old key is then ignored.
func TestPool_SetKeys(t *testing.T) {
	first, next := bytes.Repeat([]byte{7}, 32), bytes.Repeat([]byte{8}, 32)
	var useNext atomic.Bool
	with := func(c *Config) { c.Key, c.UseOther = first, useNext.Load }
	a := start(t, "a", with)
	b := start(t, "b", seeded(a.Address()), with)
	within(t, 30*time.Second, "they meet", func() bool { return sees(a, "a", "b") && sees(b, "a", "b") })
	set := func(p *Pool, key, other []byte) {
		t.Helper()
		if err := p.SetKeys(key, other); err != nil {
			t.Fatal(err)
		}
	}
	set(a, first, next)
	set(b, first, next)
	useNext.Store(true) // simulate contact with a node that has only the new key
	set(a, next, nil)
	set(b, next, nil)
	c := start(t, "c", seeded(a.Address()), func(c *Config) { c.Key = next })
	within(t, 30*time.Second, "all have the next key", func() bool { return sees(a, "a", "b", "c") && sees(b, "a", "b", "c") && sees(c, "a", "b", "c") })
	late := start(t, "late", with)
	if n, err := late.list.Join([]string{a.Address()}); n != 0 || err == nil {
		t.Errorf("who has the first key alone is heard: %v", err)
	}
}
