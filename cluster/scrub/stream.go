// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// streamCheck checks versions in constant memory, as far as that is possible. It reads each content of
// their delta chains once.
type streamCheck struct {
	view GateView
	// intact holds the contents that match their checksums.
	intact map[table.Place]bool
}

// verify checks a version that is too large to rebuild. It checks the hash of a keyframe, and only the
// checksums of a delta chain. isComplete is false if such a chain is intact, so that the version's hash
// remains unchecked.
func (c *streamCheck) verify(ctx context.Context, id hawser.AgentID, number uint64) (found history.Verdict, isComplete bool, err error) {
	version, path, err := c.view.Path(id, number)
	if err != nil {
		return found, false, err
	}
	found.Version = version
	isKeyframe := len(path.Places) == 1
	if isKeyframe {
		found.Bytes, err = c.checkKeyframe(ctx, path.Places[0], version.SHA256)
	} else {
		found.Bytes, err = c.checkChain(ctx, path.Places)
	}
	if errors.Is(err, hawser.ErrCorrupt) {
		found.Err = err
		return found, true, nil
	}
	return found, isKeyframe, err
}

// checkKeyframe checks the hash of the state in a keyframe, and returns the bytes that it has processed.
func (c *streamCheck) checkKeyframe(ctx context.Context, at table.Place, sha hawser.Hash) (int64, error) {
	content, _, err := c.view.ContentAt(at.Segment, at.Position)
	if err != nil {
		return 0, err
	}
	verifier, err := record.NewVerifier(content, hawser.MaxStateSize)
	if err != nil {
		return 0, err
	}
	defer verifier.Close()
	read, err := c.copyData(ctx, verifier, content)
	if err != nil {
		return read, err
	}
	return read + int64(content.Size), verifier.Finish(content.CRC32C, sha)
}

// checkChain checks the checksums of contents, and returns the bytes that it has read.
func (c *streamCheck) checkChain(ctx context.Context, places []table.Place) (total int64, err error) {
	for _, at := range places {
		if c.intact[at] {
			continue
		}
		content, _, err := c.view.ContentAt(at.Segment, at.Position)
		if err != nil {
			return total, err
		}
		sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		read, err := c.copyData(ctx, sum, content)
		total += read
		if err != nil {
			return total, err
		}
		if sum.Sum32() != content.CRC32C {
			return total, hawser.Errorf(hawser.CodeCorrupt, "content", "", "position %d of segment %d does not match its checksum", at.Position, at.Segment)
		}
		c.intact[at] = true
	}
	return total, nil
}

// copyData writes the stored bytes of a content to w, one part at a time.
func (c *streamCheck) copyData(ctx context.Context, w io.Writer, content record.Content) (total int64, err error) {
	if content.Parts == 0 {
		n, err := w.Write(content.Data)
		return int64(n), err
	}
	for index := range content.Parts {
		if ctx.Err() != nil {
			return total, context.Cause(ctx)
		}
		part, err := c.view.Part(content.Upload, index)
		if errors.Is(err, hawser.ErrNotFound) {
			return total, hawser.Errorf(hawser.CodeCorrupt, "content", "", "part %d is missing", index)
		}
		if err != nil {
			return total, err
		}
		n, err := w.Write(part)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}
