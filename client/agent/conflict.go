// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/graft"
)

// conflictError reports that a step has changed a part of the state that a transaction changed during one of
// the step's waits. The first committer wins, so the step is not saved.
type conflictError struct{ graft.Conflict }

// Error implements error. It omits the transaction, so that consecutive conflicts cause one [Stalled] event.
func (e *conflictError) Error() string {
	return fmt.Sprintf("a transaction changed %q while the step waited, and the step changed it too; the step is repeated from the saved state", e.Path)
}

// repeat describes the attempt that follows a conflict.
type repeat struct {
	conflict *conflictError
	// needsBackoff is set if the previous attempt was a repeat too, and has made no progress.
	needsBackoff bool
}

// noteConflict records the step's first conflict.
func (t *Turn[S]) noteConflict(c graft.Conflict) {
	if t.conflict == nil {
		t.conflict = &conflictError{c}
	}
}

// checkConflict returns a *conflictError if the step must not be saved. The step must hold the state lock.
func (t *Turn[S]) checkConflict() error {
	overlap := &t.ownership.overlap
	if lost := overlap.LostWrites(t.State); len(lost) > 0 {
		t.noteConflict(lost[0])
	}
	if c, found := overlap.Overwritten(t.State); found {
		t.noteConflict(c)
	}
	if t.conflict == nil {
		return nil
	}
	t.isRejected = true
	return t.conflict
}

// mustRepeat reports whether a step that has returned err must be repeated because of a conflict. After a save
// has reported the conflict, any error may be its consequence.
func (t *Turn[S]) mustRepeat(err error) bool {
	if !t.ownership.lock.heldBy(stepHolder) { // the ownership has ended during a wait, or the step has panicked
		return false
	}
	if err == nil || isDone(err) {
		return t.checkConflict() != nil
	}
	return t.isRejected
}

// refusal returns the error of a transaction that may repeat a commit of an earlier attempt.
func (t *Turn[S]) refusal(c *conflictError) error {
	return hawser.Errorf(hawser.CodeInvalid, "begin transaction", t.step.Agent.String(),
		"the step was repeated because both it and a transaction changed %q, and this transaction may pay again for an earlier attempt, so it was not sent; "+
			`let Prepare make that change, put the order's number into the payload, or see "Save the order first" in the manual`,
		c.Path)
}

// repeatsSave reports whether a save of data only repeats the save from which the attempt has started. Such a
// save must keep the commits of earlier attempts, or the step would pay again. The caller has begun the save,
// and passes the finished steps that it includes.
func (t *Turn[S]) repeatsSave(data []byte, finished pendingSave) bool {
	if finished.state != nil || !t.unsaved.isEmpty() {
		return false
	}
	own := t.ownership
	own.mu.Lock()
	kept := own.kept
	own.mu.Unlock()
	if kept.state != nil && kept.version == own.claim.Agent().Head() {
		return bytes.Equal(data, kept.state)
	}
	return sha256.Sum256(data) == own.savedHash
}

// resolvesConflict reports whether a save of the state stores the change that an earlier attempt could not
// save. It returns false if the attempt has reached all commits that it owes, because the answer then does not matter.
func (t *Turn[S]) resolvesConflict(ctx context.Context) (bool, error) {
	c := t.record.owedConflict()
	if c == nil {
		return false, nil
	}
	data, err := t.ownership.savedState(ctx)
	if err != nil {
		return false, err
	}
	defer t.ownership.awaitCPU(len(data)).Leave()
	saved, err := t.ownership.decodeCopy(data)
	if err != nil {
		return false, err
	}
	return c.Differs(saved, t.State), nil
}

// warnOfDroppedChange reports a repeat that ends with neither an earlier attempt's commit nor the change that
// caused the conflict. The program may have decided otherwise because of the commit.
func (t *Turn[S]) warnOfDroppedChange(ctx context.Context) {
	c := t.record.owedConflict()
	if c == nil {
		return
	}
	if isResolved, err := t.resolvesConflict(ctx); err == nil && !isResolved {
		t.ownership.warn(skippedCommit, c.Path, c.Txn)
	}
}

// nextRecord returns the record for the attempt that begins.
func (t *ownership[S]) nextRecord() *attemptRecord {
	cause := t.served.cause()
	if t.record == nil {
		t.record = t.records.get(t.cfg.Name)
		if t.record == nil || !t.record.isResumedBy(t.startVersion, cause) {
			t.records.remove(t.cfg.Name)
			t.record = &attemptRecord{}
		}
	}
	t.record.beginAttempt(cause)
	return t.record
}

// endRecord forgets the attempts of a step that has succeeded.
func (t *ownership[S]) endRecord() {
	t.record = nil
	t.records.remove(t.cfg.Name)
}

// suspendRecord prepares the record of an unfinished step for the next ownership.
func (t *ownership[S]) suspendRecord() {
	if t.record != nil {
		t.record.suspend(t.claim.Agent().Head())
	}
}

// rewind discards a step that has a conflict, and prepares its repeat under the same claim. The caller holds
// the state lock.
func (t *ownership[S]) rewind(ctx context.Context, turn *Turn[S]) error {
	t.cfg.Logger.DebugContext(ctx, "agent: a step is repeated after a conflict", "agent", t.cfg.Name, "txn", turn.conflict.Txn, "field", turn.conflict.Path)
	err := t.saveFinished(ctx) // also resolves a save of the step whose outcome is unknown
	hasProgress := turn.record.conflicted(turn.conflict)
	t.records.put(t.cfg.Name, turn.record)
	if err != nil {
		return err
	}
	if err := t.resetState(ctx); err != nil {
		return err
	}
	if t.served != nil {
		t.served.rewind(turn.unsaved.taken())
	} else {
		t.returned = slices.Concat(turn.unsaved.taken(), t.returned)
	}
	t.commits.resume(t.claim, t.claim.Agent().Head())
	t.repeat = &repeat{conflict: turn.conflict, needsBackoff: turn.isRepeat && !hasProgress}
	return nil
}

// resetState replaces the state with the saved one, as a restore would. The caller holds the state lock.
func (t *ownership[S]) resetState(ctx context.Context) error {
	head := t.claim.Agent().Head()
	data, err := t.savedState(ctx)
	if err != nil {
		return err
	}
	defer t.awaitCPU(len(data)).Leave()
	saved, err := decode(t.cfg, t.parts, head, t.cfg.Schema, bytes.Clone(data)) // a codec may keep the bytes
	if err != nil {
		return fmt.Errorf("agent %q: decode the saved state after a conflict: %w", t.cfg.Name, err)
	}
	t.keep(head, data)
	t.state = saved.state
	t.unknown = saved.unknown
	return nil
}

// awaitRepeat pauses before a repeat that needs a backoff. The agent votes meanwhile, and a served agent
// leaves its slot to others.
func (t *ownership[S]) awaitRepeat(ctx, owned context.Context) {
	if !t.repeat.needsBackoff {
		return
	}
	if a := t.served; a != nil {
		retake, _ := a.slots.beginAsking(a) // if too many agents wait, this one keeps its slot
		defer retake()
	}
	t.backoff(ctx, owned, t.claim, t.repeat.conflict)
}
