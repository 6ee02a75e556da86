// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// maxStaging is the maximum number of parts of one content in flight to the log. It is enough to
// keep the log busy while the next parts arrive.
const maxStaging = 4

// stager stages the parts of one content, a few at a time. put, wait and close must be called from
// one goroutine.
type stager struct {
	b      *Backend
	upload [16]byte
	// isRetry is set if an earlier attempt may have staged some parts.
	isRetry bool
	next    uint32
	// gap is the maximum wait for the scheduler, measured from last, when the previous part was
	// submitted.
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
	staged := s.b.scheduler.take(s.ctx, &s.b.Machine.Disk().Pacer, s.last.Add(s.gap))
	index := s.next
	s.next, s.last = s.next+1, time.Now()
	s.running.Go(func() {
		defer func() { <-s.slots }()
		defer staged()
		if s.isRetry && s.b.isPartStaged(s.upload, index, part) {
			return
		}
		if err := s.b.stage(s.ctx, &history.Part{Upload: s.upload, Index: index, CRC32C: record.Checksum(part), Data: part}); err != nil {
			s.fail(err)
		}
	})
	return nil
}

// wait returns when all parts are staged or one has failed.
func (s *stager) wait() error {
	s.running.Wait()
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
		// ErrRequestMismatch would mean something else to the sender of the save.
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Msg: "a part is not what an earlier attempt of the same request sent", Err: err}
	}
	return err
}
