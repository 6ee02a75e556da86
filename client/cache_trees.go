// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/memo"
)

// This file caches the decoded parts of the states that agent.Serve has loaded. A tree is valid for every
// version of its agent, so nothing invalidates it.

// treeShareDivisor determines the share of an explicit limit that trees may take from states.
const treeShareDivisor = 4

// cachedTree is an element of cache.decoded.
type cachedTree struct {
	agent hawser.AgentID
	tree  *memo.Tree
}

// mayHoldTree reports whether the cache is likely to hold the tree of a state with the given size.
func (c *cache) mayHoldTree(size int) bool { return int64(size) <= c.max/treeShareDivisor }

// tree returns the agent's tree, or nil.
func (c *cache) tree(agent hawser.AgentID) *memo.Tree {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.trees[agent]; e != nil {
		return e.Value.(cachedTree).tree
	}
	return nil
}

// putTree replaces the agent's tree. tree may be nil.
func (c *cache) putTree(agent hawser.AgentID, tree *memo.Tree) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeTreeLocked(agent)
	if tree == nil || int64(tree.Size()) > c.max {
		return
	}
	c.trees[agent] = c.decoded.PushFront(cachedTree{agent, tree})
	c.decoded.size += int64(tree.Size())
	c.trimLocked()
}

func (c *cache) removeTreeLocked(agent hawser.AgentID) {
	if e := c.trees[agent]; e != nil {
		c.decoded.size -= int64(c.decoded.Remove(e).(cachedTree).tree.Size())
		delete(c.trees, agent)
	}
}

// trimTreesLocked evicts the trees that exceed their budget. By default, trees have a budget of their own. Of an
// explicit limit, they get the part that states leave, or else their share. They never displace a pinned state.
func (c *cache) trimTreesLocked() {
	budget := c.max
	if c.isExplicit {
		unpinned := c.max - c.pinned.size
		budget = max(unpinned-c.unpinned.size, unpinned/treeShareDivisor, 0)
	}
	for c.decoded.size > budget {
		c.removeTreeLocked(c.decoded.Back().Value.(cachedTree).agent)
	}
}
