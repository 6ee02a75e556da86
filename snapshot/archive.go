// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"errors"
	"io"
	"iter"
	"sort"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Archive is an archive that is open for reading. It is safe for concurrent
// use if its reader is.
type Archive struct {
	r       io.ReaderAt
	header  Header
	begin   int64 // offset of the first frame
	trailer trailer
	work    int64 // offset of the first work frame; work frames end at the summary
	summary Summary
	blocks  []block
	reserve ReserveFunc // may be nil
}

// Open opens an archive of size bytes. It reads only the header, the trailer, the summary and the
// table's index. Errors match hawser.ErrCorrupt, match hawser.ErrUnimplemented for a newer format,
// or come from r.
//
// Only the archive's own structure ends a read. If r fails, or reports io.EOF before size, the
// methods of the archive return an error that matches neither io.EOF, io.ErrUnexpectedEOF nor
// hawser.ErrCorrupt. Damage that r detects itself must match hawser.ErrCorrupt.
func Open(r io.ReaderAt, size int64) (*Archive, error) {
	a := &Archive{r: r}
	if size > maxOffset {
		return nil, corruptAt(0, "the file has %d bytes, the limit is %d", size, int64(maxOffset))
	}
	var err error
	if a.header, a.begin, err = readHeader(r, size); err == nil {
		a.trailer, err = readTrailer(r, a.begin, size)
	}
	if errors.Is(err, iofault.ErrShort) && endsBefore(r, size) {
		err = corruptAt(size, "the file is shorter than its stated size")
	}
	if err != nil {
		return nil, err
	}
	if a.trailer.format != a.header.format() {
		return nil, corruptAt(size-int64(trailerSize), "the trailer and the header have different formats")
	}
	end := size - int64(trailerSize)
	payload, next, err := readFrame(r, frameSummary, a.trailer.summary, end)
	if err != nil {
		return nil, err
	}
	if next != end {
		return nil, corruptAt(next, "unexpected bytes between the summary and the trailer")
	}
	if a.summary, err = parseSummary(payload, a.trailer.summary); err != nil {
		return nil, err
	}
	a.header.Continues, a.header.Position, a.header.AccessWithheld = a.summary.continues, a.summary.position, a.summary.isAccessWithheld
	if a.work = a.trailer.summary - a.summary.WorkBytes; a.work < a.trailer.index || a.summary.WorkBytes > 0 && !a.header.Work {
		return nil, corruptAt(a.trailer.summary, "the size of the work items in the summary is out of range")
	}
	index := a.trailer
	index.summary = a.work
	if a.blocks, err = readIndex(r, index); err != nil {
		return nil, err
	}
	return a, nil
}

// endsBefore reports whether r has fewer than size bytes.
func endsBefore(r io.ReaderAt, size int64) bool {
	n, err := r.ReadAt(make([]byte, 1), size-1)
	return n == 0 && iofault.IsEnd(err)
}

// Header returns the archive's header.
func (a *Archive) Header() Header { return a.header }

// Summary returns the totals recorded in the archive.
func (a *Archive) Summary() Summary { return a.summary }

// SHA256 returns the hash that identifies the archive, as recorded in the trailer. It covers the
// whole file except the trailer. [Archive.Verify] checks it against the bytes.
func (a *Archive) SHA256() hawser.Hash { return a.trailer.sha }

// Size returns the length of the file.
func (a *Archive) Size() int64 { return a.trailer.size }

// Agents returns the entries of a namespace's agents, including deleted agents, in ascending order.
// The prefix matches whole name segments: "crew" matches crew and crew/a but not crewman, "crew/"
// matches only crew/a, and an empty prefix matches all. An empty namespace selects all namespaces,
// and the prefix is then ignored. Only the table blocks in range are read. The sequence ends after
// its first error. After all namespaces, Agents compares the totals with the summary.
func (a *Archive) Agents(namespace, prefix string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		read := a.summary
		read.Agents, read.Deleted, read.Versions = 0, 0, 0
		count := func(e Entry, err error) bool {
			read.add(&e)
			return yield(e, err)
		}
		for _, r := range ranges(namespace, prefix) {
			if !a.yieldRange(r, count) {
				return
			}
		}
		if namespace != "" {
			return
		}
		if err := a.checkCounts(read); err != nil {
			yield(Entry{}, err)
		}
	}
}

// keyRange is the half-open key range [from, below). An empty string means no bound.
type keyRange struct{ from, below string }

func ranges(namespace, prefix string) []keyRange {
	if namespace == "" {
		return []keyRange{{}}
	}
	if prefix == "" {
		return []keyRange{{namespace + "\x00", namespace + "\x01"}}
	}
	root := namespace + "\x00" + strings.TrimSuffix(prefix, "/")
	found := []keyRange{{root + "/", root + "0"}} // '0' follows '/'
	if !strings.HasSuffix(prefix, "/") {
		found = append([]keyRange{{root, root + "\x00"}}, found...)
	}
	return found
}

// yieldRange yields the entries in r and reports whether iteration should continue.
func (a *Archive) yieldRange(r keyRange, yield func(Entry, error) bool) bool {
	i := max(a.blockAfter(r.from)-1, 0)
	for ; i < len(a.blocks) && (r.below == "" || a.blocks[i].first < r.below); i++ {
		entries, err := a.block(i)
		if err != nil {
			yield(Entry{}, err)
			return false
		}
		for _, e := range entries {
			k := key(e.ID)
			if k < r.from || r.below != "" && k >= r.below {
				continue
			}
			if !yield(e, nil) {
				return false
			}
		}
	}
	return true
}

// blockAfter returns the index of the first block whose first key is greater than key.
func (a *Archive) blockAfter(key string) int {
	return sort.Search(len(a.blocks), func(i int) bool { return a.blocks[i].first > key })
}

// block reads block i of the archive's agent table.
func (a *Archive) block(i int) ([]Entry, error) {
	b, end, after := a.blocks[i], a.trailer.table, ""
	if i+1 < len(a.blocks) {
		end, after = a.blocks[i+1].sections, a.blocks[i+1].first
	}
	payload, next, err := readFrame(a.r, frameTable, b.offset, b.offset+b.length)
	if err != nil {
		return nil, err
	}
	if next != b.offset+b.length {
		return nil, corruptAt(b.offset, "the length of a table block does not match the index")
	}
	return parseTable(payload, b, end, a.trailer.agents, after)
}

// Agent returns the entry of one agent, deleted or not. It returns hawser.ErrNotFound if the agent
// is not in the archive.
func (a *Archive) Agent(id hawser.AgentID) (Entry, error) {
	k := key(id)
	for e, err := range a.Agents(id.Namespace, id.Name) {
		if err != nil {
			return Entry{}, err
		}
		if key(e.ID) == k {
			return e, nil
		}
		break // the scan starts at the requested key, so only its first entry can match
	}
	return Entry{}, &hawser.Error{Code: hawser.CodeNotFound, Op: "agent", Key: id.String(), Msg: "the agent is not in this archive"}
}

const (
	// cachedFrames is the number of decompressed frames to cache. A delta chain may alternate
	// between the frames of several agents.
	cachedFrames = 4
	// cachedContents is the max number of index entries that are cached for parts of the archive
	// that several agents share. The entries then use at most 32 MiB.
	cachedContents = 1 << 22
)

// cache holds section indexes and frames for reuse across agents: many agents may be forks of one
// agent, and each needs that agent's section. It is not safe for concurrent use.
type cache struct {
	sections map[span]*contentIndex // the shared segments of other agents' sections; immutable once cached
	contents int                    // total number of index entries in the map sections
	frames   [cachedFrames]cachedFrame
	oldest   int // index in frames of the next one to evict
}

// cachedFrame is a decompressed frame.
type cachedFrame struct {
	offset  int64 // 0 for an unused slot
	next    int64 // offset of the next frame
	payload []byte
}

func newCache() *cache { return &cache{sections: map[span]*contentIndex{}} }

// frame returns the decompressed frame of agent items that starts at the given file offset. The
// frame must not extend past the offset end.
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

// addSection caches the index of a section. If the cache is full, addSection clears it first.
func (c *cache) addSection(index *contentIndex) {
	n := index.weight + 2*segmentWeight // an empty index takes memory too
	if n > cachedContents {
		return
	}
	if c.contents+n > cachedContents {
		clear(c.sections)
		c.contents = 0
	}
	c.sections[index.span] = index
	c.contents += n
}
