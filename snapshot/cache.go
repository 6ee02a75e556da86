// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

const (
	// cachedFrames is the number of decompressed frames to cache. A delta chain may alternate
	// between the frames of several agents.
	cachedFrames = 4
	// cachedContents limits the cached index entries of shared sections to 32 MiB.
	cachedContents = 1 << 22
)

// cache holds section indexes and frames for reuse across agents: many agents may be forks of one
// agent, and each needs that agent's section. It is not safe for concurrent use.
type cache struct {
	sections map[int64][]run // by offset; immutable once cached
	contents int             // total index entries in sections
	frames   [cachedFrames]cachedFrame
	oldest   int // index in frames of the next one to evict
}

// cachedFrame is a decompressed frame.
type cachedFrame struct {
	offset  int64 // 0 for an unused slot
	next    int64 // offset of the next frame
	payload []byte
}

func newCache() *cache { return &cache{sections: map[int64][]run{}} }

// frame returns the agent frame at offset, which must not extend past end.
func (c *cache) frame(a *Archive, offset, end int64) (cachedFrame, error) {
	for _, f := range c.frames {
		if f.offset == offset && f.next <= end {
			return f, nil
		}
	}
	payload, next, err := readFrame(a.r, frameAgent, offset, end)
	if err != nil {
		return cachedFrame{}, err
	}
	f := cachedFrame{offset, next, payload}
	c.frames[c.oldest] = f
	c.oldest = (c.oldest + 1) % len(c.frames)
	return f, nil
}

// keep caches the index of a section. If the cache is full, keep clears it first.
func (c *cache) keep(offset int64, runs []run) {
	n := contentsIn(runs)
	if n > cachedContents {
		return
	}
	if c.contents+n > cachedContents {
		clear(c.sections)
		c.contents = 0
	}
	c.sections[offset] = runs
	c.contents += n
}
