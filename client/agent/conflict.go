// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"context"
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
	record       *attemptRecord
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

// divergence returns the error of a step whose repeats would commit indefinitely.
func (t *Turn[S]) divergence() error {
	return hawser.Errorf(hawser.CodeInvalid, "step", t.ownership.cfg.Name,
		"the step changes %q after its own transaction has changed it, and its repeat has committed another transaction instead of the same one; "+
			"let Prepare make that change, or request the same payloads in each repeat and do not save between the transaction and the change",
		t.conflict.Path)
}

// repeatsSave reports whether a save of data only repeats the save from which the attempt has started. Such a
// save must keep the commits of the previous attempt, or the step would conflict with a new commit each time.
func (t *Turn[S]) repeatsSave(data []byte) bool {
	if t.repeats == nil || t.record.hasProgressed() || !t.unsaved.isEmpty() {
		return false
	}
	own := t.ownership
	own.mu.Lock()
	defer own.mu.Unlock()
	return bytes.Equal(data, own.kept.state)
}

// resolvesConflict reports whether a save of the state stores the change that the previous attempt could not
// save. It returns false if the answer does not matter; see [attemptRecord.hasDiverged].
func (t *Turn[S]) resolvesConflict(ctx context.Context) (bool, error) {
	if !t.record.isOwing() {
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
	return t.repeats.Differs(saved, t.State), nil
}

// warnOfDroppedChange reports a repeat that ends with neither the step's own commit nor the change that
// conflicted with that commit. The program may have decided otherwise because of the commit.
func (t *Turn[S]) warnOfDroppedChange(ctx context.Context) {
	if isResolved, err := t.resolvesConflict(ctx); err == nil && !isResolved && t.record.isOwing() {
		t.ownership.warn(skippedCommit, t.repeats.Path, t.repeats.Txn)
	}
}

// rewind discards a step that has a conflict, and prepares its repeat under the same claim. The caller holds
// the state lock.
func (t *ownership[S]) rewind(ctx context.Context, turn *Turn[S]) error {
	t.cfg.Logger.DebugContext(ctx, "agent: a step is repeated after a conflict", "agent", t.cfg.Name, "txn", turn.conflict.Txn, "field", turn.conflict.Path)
	if err := t.saveFinished(ctx); err != nil { // also resolves a save of the step whose outcome is unknown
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
	t.repeat = &repeat{conflict: turn.conflict, needsBackoff: turn.repeats != nil && !turn.record.hasProgressed(), record: turn.record.next()}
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
	saved, err := decode(t.cfg, head, t.cfg.Schema, bytes.Clone(data)) // a codec may keep the bytes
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
