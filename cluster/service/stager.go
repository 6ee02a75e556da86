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

// maxStaging is how many parts of one content are on their way into the log at
// a time: enough to fill it while the next ones come.
const maxStaging = 4

// stager stages the parts of one content, a few at a time. put, wait and close
// are for one goroutine.
type stager struct {
	b      *Backend
	upload [16]byte
	// isRetry says that an earlier attempt may have staged some of them.
	isRetry bool
	next    uint32
	// gap is how long a part may wait for its turn, counted from last, when the part before went.
	gap  time.Duration
	last time.Time
	// ctx ends with the first failure, which is its cause.
	ctx     context.Context //nolint:containedctx // of the goroutines, which close joins
	fail    context.CancelCauseFunc
	slots   chan struct{}
	running sync.WaitGroup
}

func newStager(ctx context.Context, b *Backend, upload [16]byte, again bool, gap time.Duration) *stager {
	ctx, fail := context.WithCancelCause(ctx)
	return &stager{b: b, upload: upload, isRetry: again, gap: gap, last: time.Now(), ctx: ctx, fail: fail, slots: make(chan struct{}, maxStaging)}
}

// put stages the next part. It waits for a place and its turn, keeps part until wait or
// close, and returns an earlier part's failure if there is one.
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

// wait returns when all parts are staged, or one cannot be.
func (s *stager) wait() error {
	s.running.Wait()
	return context.Cause(s.ctx)
}

// close ends and joins what is under way.
func (s *stager) close() {
	s.fail(context.Canceled)
	s.running.Wait()
}

// stage stages one part. A part can be sent again, and it would be a pity to
// lose all of them for one.
func (b *Backend) stage(ctx context.Context, part *history.Part) error {
	_, err := b.submitWithRetry(ctx, part)
	if errors.Is(err, hawser.ErrRequestMismatch) {
		// Not what the code means to who sent the save.
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Msg: "a part is not what an earlier attempt of the same request sent", Err: err}
	}
	return err
}
