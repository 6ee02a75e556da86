// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Stream appends value, encoded as JSON, to the agent's output stream. It does not wait for the
// cluster: the first chunk is sent at once, and later chunks are batched. A step that has streamed
// is saved as soon as it ends, and readers then receive a commit. If the step fails or the process
// dies first, readers receive a reset, so they never show a text twice.
//
// Within [Turn.Effect], pass the context that the effect's function received. The chunks then belong
// to the effect: they stay if the step is repeated, because the effect does not run again.
//
// If a string ends within a UTF-8 sequence, those bytes move to the start of the next string of the
// step or effect. Bytes that form no character become U+FFFD.
//
// Stream may be called concurrently with itself, Effect and Ask, and within [Turn.Wait]. If the
// cluster rejects a chunk, a later call returns the error, and the step fails.
//
// A full stream (hawser.ErrStorageFull) does not fail the step, because a retry would repeat the step's
// calls. Instead, Stream logs a warning and drops the step's further chunks, and readers receive a reset
// for its uncommitted chunks. The next step streams again.
func (t *Turn[S]) Stream(ctx context.Context, value any) error {
	o := &t.output
	effect, _ := ctx.Value(effectKey{o}).(*effectOutput)
	if text, ok := value.(string); ok && effect != nil {
		value = effect.runes.feed(text)
	} else if ok {
		value = o.runes.feed(text)
	}
	data, err := json.Marshal(value)
	if err != nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "stream", Key: t.ownership.cfg.Name, Msg: "cannot encode the value as JSON", Err: err}
	}
	e := hawser.StreamEntry{Values: []json.RawMessage{data}}
	o.mu.Lock()
	switch {
	case o.err != nil:
		err = o.err
	case effect != nil && effect.isOver.Load():
		err = errStreamOver
	case effect != nil:
		e.Step, e.Attempt = effect.id, effect.attempt
		effect.hasChunks.Store(true)
	case o.isDropping:
	case o.attempt == "":
		o.attempt = rand.Text()
		e.Attempt = o.attempt
	default:
		e.Attempt = o.attempt
	}
	if err != nil || o.isDropping {
		o.mu.Unlock()
		return err
	}
	w := t.writerLocked()
	o.mu.Unlock()
	return t.dropIfFull(ctx, w.Append(ctx, e))
}

// dropIfFull returns err, unless err reports that the stream is full. In that case it withdraws the
// turn's uncommitted chunks, and makes Stream drop all further chunks of the step.
func (t *Turn[S]) dropIfFull(ctx context.Context, err error) error {
	if !errors.Is(err, hawser.ErrStorageFull) {
		return err
	}
	o := &t.output
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isDropping {
		return nil
	}
	o.isDropping = true
	t.ownership.cfg.Logger.Warn("the stream is full; the step continues without streaming", "agent", t.ownership.cfg.Name, "error", err)
	t.ownership.closeStream() // the writer has stopped at the rejection
	w := t.writerLocked()
	if o.attempt == "" {
		return nil
	}
	o.attempt = ""
	return w.Append(ctx, hawser.StreamEntry{Reset: true}) // a new writer does not block, and a full stream accepts a reset
}

var errStreamOver error = &hawser.Error{Code: hawser.CodeInvalid, Op: "stream", Msg: "the step or effect has already returned"}

// runeJoiner joins the UTF-8 sequences that are split across the strings of one step or effect.
type runeJoiner struct {
	mu sync.Mutex
	// held is the incomplete sequence at the end of the previous string.
	held string
}

// feed returns the held bytes and text, without an incomplete sequence at the end.
func (j *runeJoiner) feed(text string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	text, j.held = j.held+text, ""
	for i := max(len(text)-utf8.UTFMax+1, 0); i < len(text); i++ {
		if !utf8.FullRuneInString(text[i:]) {
			j.held = text[i:]
			return text[:i]
		}
	}
	return text
}

// end discards the held bytes, and reports whether there were any.
func (j *runeJoiner) end() (wasIncomplete bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	wasIncomplete, j.held = j.held != "", ""
	return wasIncomplete
}

// output tracks the chunks that a step has streamed.
type output struct {
	runes runeJoiner

	mu sync.Mutex // guards the fields below
	// writer is the writer of the agent's output stream. It is nil until the step has streamed
	// something.
	writer *client.StreamWriter
	// attempt is the ID with which the chunks streamed since the step's last save are tagged. It is
	// empty if there are no such chunks.
	attempt string
	// isDropping is true if the cluster has rejected an entry of this step because the stream is full.
	isDropping bool
	// If err is not nil, attempts to stream further chunks fail with it.
	err error
}

// effectKey is the context key of an [effectOutput]. It includes the turn's output, because an
// effect's context may be passed to the step of another agent.
type effectKey struct{ of *output }

// effectOutput tracks the chunks that one attempt of an effect has streamed.
type effectOutput struct {
	id, attempt       string
	hasChunks, isOver atomic.Bool
	runes             runeJoiner
}

// writerLocked returns the writer of the agent's output stream. All steps share one writer for as long
// as this process owns the agent. The caller must hold t.output.mu.
func (t *Turn[S]) writerLocked() *client.StreamWriter {
	own := t.ownership
	own.mu.Lock()
	defer own.mu.Unlock()
	if own.stream == nil {
		own.stream = own.claim.StreamWriter(client.StreamOptions{TTL: own.cfg.StreamTTL})
	}
	t.output.writer = own.stream
	return own.stream
}

// sendEntry appends an entry without values, and waits until the cluster has stored it. After the step
// has dropped chunks, it sends a reset instead of a commit, because the text may be incomplete.
func (t *Turn[S]) sendEntry(ctx context.Context, e hawser.StreamEntry) error {
	t.output.mu.Lock()
	if t.output.isDropping {
		e.Commit, e.Reset = false, true
	}
	w := t.writerLocked()
	t.output.mu.Unlock()
	if err := w.Append(ctx, e); err != nil {
		return err
	}
	return w.Flush(ctx)
}

// closeStream closes the writer of the agent's output stream. Appending another entry creates a new
// writer.
func (t *ownership[S]) closeStream() {
	t.mu.Lock()
	w := t.stream
	t.stream = nil
	t.mu.Unlock()
	if w != nil {
		w.Close()
	}
}

// flushStream waits until the cluster has stored the step's chunks. It returns the option with which
// a save commits them, if there are any.
func (t *Turn[S]) flushStream(ctx context.Context) ([]client.SaveOption, error) {
	o := &t.output
	o.mu.Lock()
	w, attempt, err := o.writer, o.attempt, o.err
	o.mu.Unlock()
	if err == nil && w != nil {
		defer t.ownership.tracker.saving()() // a step that waits for the cluster is not hung
		err = t.dropIfFull(ctx, w.Flush(ctx))
	}
	if err == nil && o.hasDropped() {
		// Wait until the chunks are withdrawn. The cluster ignores a second reset.
		return nil, t.dropIfFull(ctx, t.sendEntry(ctx, hawser.StreamEntry{Reset: true}))
	}
	if err != nil || attempt == "" {
		return nil, err
	}
	return []client.SaveOption{client.Label(hawser.LabelStreamed, attempt)}, nil
}

// commitStream ends the streamed output of a step. err is the error that the step returned. If the
// step has succeeded, commitStream waits until the cluster has stored the step's chunks, and makes
// the step's save commit them. It returns the error with which the step should end.
func (t *Turn[S]) commitStream(ctx context.Context, err error) error {
	if err != nil && !isDone(err) {
		return err
	}
	if t.output.runes.end() {
		if err := t.Stream(ctx, string(utf8.RuneError)); err != nil {
			return err
		}
	}
	commit, flushErr := t.flushStream(ctx)
	if flushErr != nil {
		return flushErr
	}
	if t.output.end() || t.output.hasDropped() {
		t.With(commit...)
	}
	return err
}

// hasDropped reports whether the step has dropped chunks because the stream is full.
func (o *output) hasDropped() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.isDropping
}

// saved records the outcome of a save that the step made while it ran. If the outcome is unknown
// and the step has uncommitted chunks, it is unclear whether the save committed them. Further
// chunks are then rejected, so that the step is repeated.
func (o *output) saved(err error, isUnknown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.attempt = ""
	} else if isUnknown && o.attempt != "" {
		o.err = err
	}
}

// end rejects further chunks, and reports whether the step has chunks that no save has committed.
func (o *output) end() (hasChunks bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err = errStreamOver
	return o.attempt != ""
}

// resetStream withdraws the chunks of a failed step. It ignores errors, because the cluster also
// resets the chunks when the claim ends or another attempt streams.
func (t *Turn[S]) resetStream(ctx context.Context) {
	hasChunks, w := t.output.end(), t.output.writer
	if w == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if err := w.Flush(ctx); err != nil && ctx.Err() == nil { // a writer is unusable after an error, so close it; the next entry gets a new writer
		t.ownership.closeStream()
	}
	if hasChunks {
		_ = t.sendEntry(ctx, hawser.StreamEntry{Reset: true})
	}
}

// streamingEffect wraps the function of an effect, so that the cluster stores the chunks that the
// function has streamed before it records the effect's outcome. If streaming fails, the step fails,
// but the effect does not, because its external call has already happened.
func (t *Turn[S]) streamingEffect(id string, run func(context.Context, string) ([]byte, error)) func(context.Context, string) ([]byte, error) {
	return func(ctx context.Context, key string) ([]byte, error) {
		effect := &effectOutput{id: id, attempt: rand.Text()}
		inside := context.WithValue(ctx, effectKey{&t.output}, effect)
		result, err := run(inside, key)
		if err == nil && effect.runes.end() {
			_ = t.Stream(inside, string(utf8.RuneError)) // the step's next flush reports an error
		}
		effect.isOver.Store(true)
		if effect.hasChunks.Load() {
			t.endEffectStream(ctx, hawser.StreamEntry{Step: id, Commit: err == nil, Reset: err != nil})
		}
		return result, err
	}
}

// endEffectStream appends a final entry to the chunks that an effect has streamed, and waits until
// the cluster has stored them. It continues for a limited time after ctx has ended, because the
// effect's outcome is recorded in that case too.
func (t *Turn[S]) endEffectStream(ctx context.Context, last hawser.StreamEntry) {
	flushing, cancel := outlast(t.ownership.ctx, ctx, releaseTimeout, func() {})
	defer cancel()
	defer t.ownership.tracker.saving()() // a step that waits for the cluster is not hung
	// The step's next flush reports any other error.
	if err := t.sendEntry(flushing, last); errors.Is(err, hawser.ErrStorageFull) && t.dropIfFull(flushing, err) == nil {
		_ = t.sendEntry(flushing, hawser.StreamEntry{Step: last.Step, Reset: true})
	}
}
