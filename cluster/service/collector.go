// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// collector receives and verifies the parts of one content. It verifies a keyframe in constant
// memory, and buffers a delta, which is short.
type collector struct {
	command *history.Save
	// vote is set if a delta must also be applied and the result hashed.
	vote bool
	// announced is the number of parts that the sender announced, or 0 if unknown.
	announced uint32
	verifier  *record.Verifier // of a keyframe
	delta     []byte
	parts     uint32
	last      int // length of the newest part
	// first holds the first part until a second one arrives, because single-part content is stored
	// inline and not staged.
	first []byte
}

func newCollector(command *history.Save, announced uint32) (*collector, error) {
	c := &collector{command: command, announced: announced}
	if command.Base != nil {
		return c, nil
	}
	verifier, err := record.NewVerifier(command.Content, hawser.MaxStateSize)
	c.verifier = verifier
	return c, payloadError(command, err)
}

// close releases the collector's resources. It may be called at any time.
func (c *collector) close() {
	if c.verifier != nil {
		c.verifier.Close()
	}
}

// take accepts the next part and returns the parts that are ready to be staged.
func (c *collector) take(part []byte) (ready [][]byte, err error) {
	switch {
	case len(part) == 0 || len(part) > record.PartSize:
		return nil, invalid("save", c.command.Agent, "a part of %d bytes, 1 to %d are possible", len(part), record.PartSize)
	case c.parts > 0 && c.last < record.PartSize:
		return nil, invalid("save", c.command.Agent, "a part of %d bytes before another one", c.last)
	case c.parts == record.MaxParts || c.announced > 0 && c.parts == c.announced:
		return nil, invalid("save", c.command.Agent, "more than %d parts", c.parts)
	}
	c.parts, c.last = c.parts+1, len(part)
	if c.verifier == nil {
		if uint64(len(c.delta)+len(part)) > c.command.Content.Size {
			return nil, invalid("save", c.command.Agent, "a delta of more bytes than the %d declared", c.command.Content.Size)
		}
		c.delta = append(c.delta, part...)
	} else if _, err := c.verifier.Write(part); err != nil {
		return nil, payloadError(c.command, err)
	}
	switch c.parts {
	case 1:
		c.first = part
		return nil, nil
	case 2:
		ready = append(ready, c.first)
		c.first = nil
	}
	return append(ready, part), nil
}

// finish verifies the complete content and stores it in the command, inline if it has at most one
// part.
func (c *collector) finish(ctx context.Context, b *Backend, end *hawserv1.PartsEnd) error {
	if end.GetParts() != c.parts || c.announced > 0 && c.announced != c.parts {
		return invalid("save", c.command.Agent, "%d parts came, of %d", c.parts, max(end.GetParts(), c.announced))
	}
	content := &c.command.Content
	content.CRC32C = end.GetCrc32C()
	if c.verifier != nil {
		if err := c.verifier.Finish(content.CRC32C, c.command.SHA256); err != nil {
			return payloadError(c.command, err)
		}
	} else {
		content.Data = c.delta
		if err := b.checkDelta(c.command); err != nil {
			return err
		}
		if c.vote {
			if err := b.rebuildVote(ctx, c.command); err != nil {
				return err
			}
		}
	}
	if c.parts > 1 {
		content.Parts, content.Data = c.parts, nil
	} else {
		content.Data = c.first
	}
	return nil
}
