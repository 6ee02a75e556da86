// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// VerifyCopy is like [Archive.Verify] for an archive that [Archive.Without] has made from original.
// It checks all checksums, the structure and the totals. Instead of rebuilding every version, it
// compares each agent's items with the original's, byte for byte. It rebuilds a version only if that
// comparison does not cover all the contents that the version needs. Report.Bytes counts only the
// rebuilt versions.
//
// It also finds the damage that the copy has inherited, with one exception. It checks the hash of each
// version that is stored whole, and the operations, checksums and sizes of each chain of deltas. Only a
// rebuild finds a valid delta that produces wrong bytes of the right length.
//
// If the report shows no fault, then each version that can be restored from the original can be
// restored from the copy, provided that the copy contains its agent.
func (a *Archive) VerifyCopy(ctx context.Context, original *Archive, progress func(done, total int64)) (*Report, error) {
	x := a.newVerification(ctx, progress)
	x.total += a.trailer.table
	changed, err := x.changedAgents(original)
	if isFailure(err) {
		return nil, err
	}
	if err == nil { // otherwise one of the files is damaged, and a full verification shows whether it is the copy
		x.changed = changed
	}
	return x.run(1)
}

// changedAgents returns the agents whose items differ from those in original. The map is not nil.
func (x *verification) changedAgents(original *Archive) (map[hawser.AgentID]bool, error) {
	changed := map[hawser.AgentID]bool{}
	next, stop := iter.Pull2(original.Agents("", ""))
	defer stop()
	for e, err := range x.archive.Agents("", "") {
		if err != nil {
			return nil, err
		}
		was, err := seekAgent(next, e.ID)
		if err != nil {
			return nil, err
		}
		isSame, err := sameItems(x.archive.scan(frameAgent, e.offset, e.offset+e.length), original.scan(frameAgent, was.offset, was.offset+was.length))
		if err != nil {
			return nil, err
		}
		// An agent that has lost its lenders may lack contents.
		if !isSame || (len(e.needs) == 0 && len(was.needs) > 0) {
			changed[e.ID] = true
		}
		if err := x.advance(e.length); err != nil {
			return nil, err
		}
	}
	return changed, nil
}

// seekAgent calls next until it returns the entry of the agent id.
func seekAgent(next func() (Entry, error, bool), id hawser.AgentID) (Entry, error) {
	for {
		e, err, ok := next()
		if !ok {
			return Entry{}, corruptItem("the original has no agent %q", id.String())
		}
		if err != nil || e.ID == id {
			return e, err
		}
	}
}

// sameItems reports whether two scanners return the same encoded items.
func sameItems(a, b *scanner) (bool, error) {
	for {
		x, _, errA := a.nextEncoded()
		if errA != nil && !errors.Is(errA, errEnd) {
			return false, errA
		}
		y, _, errB := b.nextEncoded()
		if errB != nil && !errors.Is(errB, errEnd) {
			return false, errB
		}
		if errA != nil || errB != nil {
			return errA != nil && errB != nil, nil
		}
		if !bytes.Equal(x, y) {
			return false, nil
		}
	}
}

// copyProof checks the versions of one agent of a copy.
type copyProof struct {
	h *History
	// rebuilt holds the contents of the agent's rebuilt versions.
	rebuilt map[itemPos]bool
	// last is the content that was checked last.
	last checkedContent
}

// checkedContent describes the state that a valid keyframe or delta produces.
type checkedContent struct {
	pos  itemPos
	size int64
	// sha256 is set only for a keyframe.
	sha256 hawser.Hash
}

// proofOf returns nil if all versions of h must be rebuilt.
func (x *verification) proofOf(h *History) *copyProof {
	if x.changed == nil || x.changed[h.entry.ID] {
		return nil
	}
	return &copyProof{h: h, rebuilt: map[itemPos]bool{}}
}

// covers reports whether a version needs no rebuild. Otherwise the caller rebuilds the version, and
// reports any damage. The error comes from the underlying reader.
func (p *copyProof) covers(version *Version) (bool, error) {
	if p == nil || version.State == hawser.VersionBad {
		return false, nil
	}
	path, err := p.h.path(version.Segment, version.Position)
	if err == nil && !p.isCompared(path) {
		p.rebuilt[path[len(path)-1].pos] = true
		return false, nil
	}
	if err == nil {
		err = p.checkChain(path)
	}
	if isFailure(err) {
		return false, err
	}
	hasWrongHash := len(path) == 1 && p.last.sha256 != version.SHA256
	return err == nil && p.last.size == version.Size && !hasWrongHash, nil
}

// isCompared reports whether a chain consists of the agent's own items, which equal the original's,
// and of a version that was rebuilt.
func (p *copyProof) isCompared(path []chainLink) bool {
	for _, link := range slices.Backward(path) {
		if p.rebuilt[link.pos] {
			return true
		}
		if link.pos.frame() < p.h.entry.offset {
			return false
		}
	}
	return true
}

// checkChain checks that each content of a chain decodes, and that each delta fits the size of its
// base. It skips the contents up to p.last, and leaves the chain's end in p.last.
func (p *copyProof) checkChain(path []chainLink) error {
	checked := slices.IndexFunc(path, func(link chainLink) bool { return link.pos == p.last.pos })
	for _, link := range path[checked+1:] {
		next, err := p.checkContent(link)
		if err != nil {
			return err
		}
		p.last = next
	}
	return nil
}

// checkContent checks a keyframe, or a delta against p.last.
func (p *copyProof) checkContent(link chainLink) (checkedContent, error) {
	c, release, err := p.h.load(link)
	if err != nil {
		return checkedContent{}, err
	}
	defer release()
	data, err := c.Decode(hawser.MaxStateSize)
	if err != nil {
		return checkedContent{}, err
	}
	if c.Kind == record.Keyframe {
		return checkedContent{pos: link.pos, size: int64(len(data)), sha256: sha256.Sum256(data)}, nil
	}
	size, err := delta.Check(data, p.last.size, hawser.MaxStateSize)
	return checkedContent{pos: link.pos, size: size}, err
}
