// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// collector receives and verifies the parts of one keyframe or delta. It verifies a keyframe in
// constant memory. It buffers a delta, because deltas are short.
type collector struct {
	command *history.Save
	// vote is set if the save belongs to a transaction vote. A delta must then also be applied to
	// its base, and the result hashed.
	vote bool
	// announced is the number of parts that the sender announced, or 0 if unknown.
	announced uint32
	verifier  *record.Verifier // set only for a keyframe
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
		return nil, invalid("save", c.command.Agent, "a part has %d bytes, expected 1 to %d", len(part), record.PartSize)
	case c.parts > 0 && c.last < record.PartSize:
		return nil, invalid("save", c.command.Agent, "a short part (%d bytes) must be the last part", c.last)
	case c.parts == record.MaxParts || c.announced > 0 && c.parts == c.announced:
		return nil, invalid("save", c.command.Agent, "more than %d parts", c.parts)
	}
	c.parts, c.last = c.parts+1, len(part)
	if c.verifier == nil {
		if uint64(len(c.delta)+len(part)) > c.command.Content.Size {
			return nil, invalid("save", c.command.Agent, "the delta is larger than the declared %d bytes", c.command.Content.Size)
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
		return invalid("save", c.command.Agent, "received %d parts, expected %d", c.parts, max(end.GetParts(), c.announced))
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

// maxStaging is the maximum number of parts of one keyframe or delta that wait in the proposer's queue.
// It is enough to keep the log busy while the next parts arrive. The proposer limits the parts in flight.
const maxStaging = 4

// stager stages the parts of one content, a few at a time. Its methods must be called from
// one goroutine.
type stager struct {
	b      *Backend
	upload [16]byte
	// isRetry is set if an earlier attempt may have staged some parts.
	isRetry bool
	next    uint32
	// gap is the longest time for which the uploadScheduler may delay a part. It is measured from
	// the time in the field last, when the previous part was submitted.
	gap  time.Duration
	last time.Time
	// ctx is canceled with the first failure as its cause.
	ctx     context.Context //nolint:containedctx // used by the goroutines, which close joins
	fail    context.CancelCauseFunc
	slots   chan struct{}
	running sync.WaitGroup
}

func newStager(ctx context.Context, b *Backend, upload [16]byte, again bool, gap time.Duration) *stager {
	ctx, fail := context.WithCancelCause(ctx)
	return &stager{b: b, upload: upload, isRetry: again, gap: gap, last: time.Now(), ctx: ctx, fail: fail, slots: make(chan struct{}, maxStaging)}
}

// put stages the next part, after waiting for a slot and for the scheduler. It retains part until
// wait or close returns. It returns the error of an earlier part, if any.
func (s *stager) put(part []byte) error {
	select {
	case s.slots <- struct{}{}:
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
	staged := func() {}
	if s.b.SharesSyncs == nil || !s.b.SharesSyncs() {
		staged = s.b.scheduler.take(s.ctx, &s.b.Machine.Disk().Pacer, s.b.Reads.Distance(), s.last.Add(s.gap))
	}
	index := s.next
	s.next, s.last = s.next+1, time.Now()
	freeSlot := sync.OnceFunc(func() { <-s.slots })
	s.running.Go(func() {
		defer freeSlot()
		defer staged()
		s.stagePart(s.ctx, index, part, freeSlot)
	})
	return nil
}

// stagePart stages a part, unless an earlier attempt has done so.
func (s *stager) stagePart(ctx context.Context, index uint32, data []byte, onProposed func()) {
	if s.isRetry && s.b.isPartStaged(s.upload, index, data) {
		return
	}
	part := &history.Part{Upload: s.upload, Index: index, CRC32C: record.Checksum(data), Data: data}
	if err := s.b.stage(propose.WithProposed(ctx, onProposed), part); err != nil {
		s.fail(err)
	}
}

// wait returns when all parts are staged or one has failed.
func (s *stager) wait() error {
	s.running.Wait()
	return context.Cause(s.ctx)
}

// waitProposed returns when all parts have left the proposer's queue, or one has failed. No part may follow.
func (s *stager) waitProposed() error {
	for range maxStaging {
		select {
		case s.slots <- struct{}{}:
		case <-s.ctx.Done():
		}
	}
	return context.Cause(s.ctx)
}

// close cancels the parts in flight and waits for their goroutines.
func (s *stager) close() {
	s.fail(context.Canceled)
	s.running.Wait()
}

// stage stages one part. It retries, so that one transient failure does not waste the whole upload.
func (b *Backend) stage(ctx context.Context, part *history.Part) error {
	_, err := b.submitWithRetry(ctx, part)
	if errors.Is(err, hawser.ErrRequestMismatch) {
		// Do not return ErrRequestMismatch, because that error has a different meaning for a save.
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Msg: "a part differs from the one that an earlier attempt of this request sent", Err: err}
	}
	return err
}
