// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	opAppend = "append to stream"
	// maxUnsent is the size of the unsent entries above which [StreamWriter.Append] blocks.
	maxUnsent = 1 << 20
	// maxOpenSteps is the max number of steps for which a writer remembers the newest attempt.
	maxOpenSteps = 1024
	// appendRetryPause is the pause after an append has used up the client's own retries.
	appendRetryPause = 100 * time.Millisecond
)

// StreamOptions configures a [StreamWriter].
type StreamOptions struct {
	// TTL is the time for which the stream keeps each event. If zero, hawser.DefaultStreamTTL is used.
	TTL time.Duration
	// Fence is the fencing token of a claim that is held elsewhere. [Claim.StreamWriter] ignores it.
	Fence uint64
}

// StreamWriter appends to an agent's output stream in the background. It sends the first chunk of
// each attempt at once, and batches later entries for as long as the cluster asks. Each entry is
// appended exactly once, in order. A StreamWriter is safe for concurrent use. Programs that use
// package agent call Turn.Stream instead.
//
// The writer retries until an append succeeds, the cluster rejects it, or the claim is lost. After a
// rejection or a lost claim, it drops all unsent entries, and its methods return that error.
type StreamWriter struct {
	agent *Agent
	// check returns an error once the writer's claim is lost.
	check func() error
	// request is a template with the fields that are the same in all append requests.
	request *hawserv1.AppendStreamRequest
	ctx     context.Context //nolint:containedctx // Close cancels it, which stops the sending goroutine
	cancel  context.CancelFunc
	sender  sync.WaitGroup
	// hurry holds a token if the sender must skip its pause.
	hurry chan struct{}

	mu sync.Mutex // guards the fields below
	// unsent holds the queued entries that have not been sent yet. Each entry has at most one
	// value. unsentBytes is their total size.
	unsent      []hawser.StreamEntry
	unsentBytes int
	// queued and acked count the entries that were added to unsent, and those that the cluster has
	// stored. The first urgent entries are sent without a pause.
	queued, acked, urgent uint64
	// attempts holds the newest attempt of up to maxOpenSteps recent steps.
	attempts map[string]string
	// progress wakes waiting callers. It is closed and replaced whenever the field acked or err
	// changes.
	progress  chan struct{}
	isSending bool
	err       error
	// next is the earliest time at which the next append request may be sent. sequence is the
	// sequence number of the last append request.
	next     time.Time
	sequence uint64
}

// StreamWriter returns a writer for the agent's output stream, which the caller must close. An agent
// that has been claimed needs [Claim.StreamWriter] or a fence.
func (a *Agent) StreamWriter(o StreamOptions) *StreamWriter {
	w := &StreamWriter{
		agent: a, check: func() error { return nil }, hurry: make(chan struct{}, 1), progress: make(chan struct{}), err: a.err,
		attempts: map[string]string{},
		request:  &hawserv1.AppendStreamRequest{Agent: wire.AgentToProto(a.id), Fence: a.fence(o.Fence), Writer: make([]byte, 16), Ttl: durationpb.New(o.TTL)},
	}
	_, _ = rand.Read(w.request.GetWriter()) // never fails
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// StreamWriter is [Agent.StreamWriter] under the claim.
func (c *Claim) StreamWriter(o StreamOptions) *StreamWriter {
	o.Fence = c.grant.GetToken()
	w := c.agent.StreamWriter(o)
	w.check = c.check
	return w
}

// Append queues an entry, and retains its values. It blocks only while more than 1 MiB is unsent,
// until ctx ends. An invalid entry is rejected with hawser.ErrInvalid or hawser.ErrTooLarge, and
// does not affect the writer.
func (w *StreamWriter) Append(ctx context.Context, e hawser.StreamEntry) error {
	if err := wire.CheckStreamEntry(w.agent.id, &e); err != nil {
		return err
	}
	if err := w.lockWhen(ctx, func() bool { return w.unsentBytes <= maxUnsent }); err != nil {
		return err
	}
	defer w.mu.Unlock()
	for i := range max(len(e.Values), 1) {
		one := e
		if len(e.Values) > 0 {
			one.Values = []json.RawMessage{e.Values[i]}
		}
		w.unsent, w.unsentBytes, w.queued = append(w.unsent, one), w.unsentBytes+unsentSize(&one), w.queued+1
	}
	if w.beginsAttemptLocked(&e) {
		w.urgent = w.queued
	}
	w.wakeIfDueLocked()
	if !w.isSending {
		w.isSending = true
		w.sender.Go(w.run)
	}
	return nil
}

// beginsAttemptLocked records the attempt of e, and reports whether e has that attempt's first chunk.
func (w *StreamWriter) beginsAttemptLocked(e *hawser.StreamEntry) bool {
	if len(e.Values) == 0 {
		delete(w.attempts, e.Step)
		return false
	}
	if w.attempts[e.Step] == e.Attempt {
		return false
	}
	if len(w.attempts) == maxOpenSteps {
		clear(w.attempts)
	}
	w.attempts[e.Step] = e.Attempt
	return true
}

// isDueLocked reports whether the sender must skip its pause, because an entry is urgent or a batch
// is full.
func (w *StreamWriter) isDueLocked() bool {
	return w.urgent > w.acked || w.unsentBytes >= hawser.MaxAppendBytes
}

// wakeIfDueLocked ends the sender's pause if the sender must skip it.
func (w *StreamWriter) wakeIfDueLocked() {
	if !w.isDueLocked() {
		return
	}
	select {
	case w.hurry <- struct{}{}:
	default:
	}
}

// unsentSize returns the approximate memory that a queued entry takes.
func unsentSize(e *hawser.StreamEntry) int { return e.Size() + 100 }

// Flush waits until the cluster has stored all entries that were queued before the call, or until
// ctx ends.
func (w *StreamWriter) Flush(ctx context.Context) error {
	w.mu.Lock()
	target := w.queued
	w.urgent = target
	w.wakeIfDueLocked()
	w.mu.Unlock()
	err := w.lockWhen(ctx, func() bool { return w.acked >= target })
	if err == nil {
		w.mu.Unlock()
	}
	return err
}

// Close drops the unsent entries, and waits for the writer's goroutine. An append that is in flight
// may still be executed. Close does not end the stream.
func (w *StreamWriter) Close() {
	w.mu.Lock()
	w.failLocked(hawser.Errorf(hawser.CodeCanceled, opAppend, w.agent.id.String(), "the writer is closed"))
	w.mu.Unlock()
	w.cancel()
	w.sender.Wait()
}

// lockWhen waits until isReady returns true, and returns with w.mu held. After an error, w.mu is not
// held.
func (w *StreamWriter) lockWhen(ctx context.Context, isReady func() bool) error {
	for {
		w.mu.Lock()
		if w.err == nil && isReady() {
			return nil
		}
		progress, err := w.progress, w.err
		if w.mu.Unlock(); err != nil {
			return err
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return &hawser.Error{Code: hawser.CodeOf(ctx.Err()), Op: opAppend, Key: w.agent.id.String(), Msg: "the cluster has not stored all chunks yet", Err: context.Cause(ctx)}
		}
	}
}

func (w *StreamWriter) notifyLocked() {
	close(w.progress)
	w.progress = make(chan struct{})
}

func (w *StreamWriter) failLocked(err error) {
	if w.err == nil {
		w.err, w.unsent = err, nil
		w.notifyLocked()
	}
}

// run sends batches until no entry is unsent at the end of a pause.
func (w *StreamWriter) run() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.err == nil {
		if wait := time.Until(w.next); wait > 0 && !w.isDueLocked() {
			w.mu.Unlock()
			w.pause(wait)
			w.mu.Lock()
			continue
		}
		if len(w.unsent) == 0 {
			break
		}
		req, count := w.takeLocked()
		sent := time.Now()
		w.mu.Unlock()
		pause, err := w.send(req)
		w.mu.Lock()
		if err != nil {
			w.failLocked(err)
			break
		}
		w.acked, w.next = w.acked+count, sent.Add(pause)
		w.notifyLocked()
	}
	w.isSending = false
}

// pause waits for the duration d, an urgent entry, a full batch or a Close.
func (w *StreamWriter) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.hurry:
	case <-w.ctx.Done():
	}
}

// takeLocked moves as many unsent entries as fit into the next request, and returns their number.
func (w *StreamWriter) takeLocked() (req *hawserv1.AppendStreamRequest, count uint64) {
	w.sequence++
	r := w.request
	req = &hawserv1.AppendStreamRequest{Agent: r.GetAgent(), Fence: r.GetFence(), Writer: r.GetWriter(), Ttl: r.GetTtl(), Sequence: w.sequence}
	var last *hawserv1.StreamEntry
	for size := 0; count < min(uint64(len(w.unsent)), hawser.MaxAppendValues) && len(req.GetEntries()) < hawser.MaxAppendEntries; count++ {
		e := &w.unsent[count]
		if size += e.Size(); size > hawser.MaxAppendBytes {
			break
		}
		w.unsentBytes -= unsentSize(e)
		if len(e.Values) > 0 && len(last.GetValues()) > 0 && last.GetStep() == e.Step && last.GetAttempt() == e.Attempt {
			last.Values = append(last.Values, e.Values[0])
			continue
		}
		last = wire.StreamEntryToProto(*e)
		req.Entries = append(req.Entries, last)
	}
	w.unsent = slices.Delete(w.unsent, 0, int(count))
	return req, count
}

// send retries req until it succeeds or fails permanently. It returns the pause that the cluster asks
// for.
func (w *StreamWriter) send(req *hawserv1.AppendStreamRequest) (time.Duration, error) {
	a := w.agent
	for isFirst := true; ; isFirst = false {
		if err := w.check(); err != nil {
			return 0, err
		}
		resp, err := hawserv1.NewStreamsClient(a.client.change(opAppend, a.id.String())).AppendStream(w.ctx, req)
		if err == nil || !isRetryable(err) || !async.Sleep(w.ctx, appendRetryPause) {
			return resp.GetPause().AsDuration(), err
		}
		if isFirst {
			a.client.cfg.Logger.Warn("failed to append to a stream; retrying", "agent", a.id.String(), "error", err)
		}
	}
}
