// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// restored is the state from which an agent resumes.
type restored[S any] struct {
	decoded[S]

	version uint64
	// hash is the hash of the stored state, or zero if it is unknown.
	hash    hawser.Hash
	effects []hawser.Effect
	// isNew is true if the state comes from Config.New.
	isNew bool
	// finished is true if the agent has no steps left to run.
	finished bool
}

// restore returns the newest state. If that state is damaged or fails the check, restore rolls the
// agent back to the newest valid version.
func (r *runner[S]) restore(ctx context.Context, claim *client.Claim) (restored[S], error) {
	head, err := r.head(ctx, claim)
	if r.pooled == nil {
		r.restoring.End() // only a pool also limits the program's checks and migrations, which may be slow
	}
	if errors.Is(err, hawser.ErrNotFound) {
		r.endRestore(0)
		return restored[S]{state: r.cfg.New(), isNew: true}, nil
	}
	bad := err
	if err == nil && r.isFinished(head.Version) {
		if r.served.isForVotes() { // the agent only votes no and acknowledges decisions, so it needs no state
			return restored[S]{state: r.cfg.New(), version: head.Version.Number}, nil
		}
		r.emit(Event{Kind: Finished, Version: head.Version.Number})
		return restored[S]{finished: true}, nil
	}
	if err == nil && r.cfg.startsAnew(head.Version, r.served != nil) {
		r.endRestore(head.Version.Number)
		return restored[S]{state: r.cfg.New(), version: head.Version.Number, effects: head.Effects, isNew: true}, nil
	}
	if err == nil {
		state, err := r.decode(ctx, head)
		if err == nil {
			r.endRestore(head.Version.Number)
			return restored[S]{decoded: state, version: head.Version.Number, hash: head.Version.SHA256, effects: head.Effects}, nil
		}
		bad = err
	}
	if foreign, ok := errors.AsType[*SchemaError](bad); ok {
		if foreign.Err != nil {
			r.reportBad(ctx, foreign.Version, bad)
		}
		return restored[S]{}, bad
	}
	if !isDamaged(bad) {
		return restored[S]{}, bad
	}
	return r.walkBack(ctx, claim, bad)
}

// endRestore lets another agent restore its state, and reports the version from which this agent resumes.
func (r *runner[S]) endRestore(version uint64) {
	r.restoring.End()
	r.emit(Event{Kind: Restored, Version: version})
}

// head returns the agent's newest version. It makes no request if the grant of a served agent contains that
// version, or if the client has cached it.
func (r *runner[S]) head(ctx context.Context, claim *client.Claim) (client.Checkpoint, error) {
	if r.served != nil {
		if cp, ok := link.Of(r.client).GrantedHead(ctx, r.served.DueClaim); ok {
			return cp, nil
		}
	}
	return claim.Restore(ctx, client.WithoutMessages())
}

// decode returns the state of a version. The agent is unhealthy if that takes too long.
func (r *runner[S]) decode(ctx context.Context, cp client.Checkpoint) (decoded[S], error) {
	r.stateSize.Store(int64(len(cp.State)))
	defer r.codecGate().Enter(ctx, len(cp.State)).Leave()
	if ctx.Err() != nil {
		return decoded[S]{}, context.Cause(ctx)
	}
	defer r.tracker.callbacks.Begin(fmt.Sprintf("the migration or check of version %d", cp.Version.Number))()
	return decode(r.cfg, r.parts, cp.Version.Number, cp.Version.Schema, cp.State)
}

// startsAnew reports whether an agent gets its state from Config.New although it has a version. An
// empty save after other versions may have destroyed a state. Only Serve accepts it, because a program
// can use such a save to set a wake time.
func (c *Config[S]) startsAnew(head hawser.Version, isServed bool) bool {
	isLaterSave := head.Parent != 0 && head.Origin.IsZero()
	return c.isPlaceholder(head) && (!isLaterSave || isServed)
}

// isPlaceholder reports whether v holds no state, like the first version of an agent that a message
// has created.
func (c *Config[S]) isPlaceholder(v hawser.Version) bool {
	mayBeEncoded := (v.Epoch != 0 || v.Txn != "") && c.Codec.ContentType() == "" && c.Schema == "" // a codec may encode a state as no bytes
	return v.Size == 0 && v.ContentType == "" && v.Schema == "" && !mayBeEncoded
}

// isDamaged reports whether err is specific to one version, so that an older version may still be
// usable.
func isDamaged(err error) bool {
	_, isRejected := errors.AsType[badStateError](err)
	_, isForeign := errors.AsType[*SchemaError](err)
	return isRejected || !isForeign && errors.Is(err, hawser.ErrCorrupt)
}

// walkBack searches the agent's history for the newest valid version, and rolls the agent back to
// that version.
func (r *runner[S]) walkBack(ctx context.Context, claim *client.Claim, bad error) (restored[S], error) {
	decode := func(cp client.Checkpoint) error {
		_, err := r.decode(ctx, cp)
		return err
	}
	report := func(version uint64, err error) { r.reportBad(ctx, version, err) }
	good, newest, err := r.cfg.findValid(ctx, claim.Agent(), bad, decode, report)
	if err != nil {
		return restored[S]{}, err
	}
	return r.rollBack(ctx, claim, good, newest)
}

// findValid returns the number of the newest version that decode accepts, and that of the newest version, which
// has failed with the error bad. It calls report for each version that it rejects.
func (c *Config[S]) findValid(
	ctx context.Context, a *client.Agent, bad error, decode func(client.Checkpoint) error, report func(version uint64, err error),
) (good, newest uint64, err error) {
	for v, err := range a.Versions(ctx) {
		if err != nil {
			return 0, 0, err
		}
		if newest == 0 {
			newest = v.Number
			report(v.Number, bad)
			continue
		}
		if c.isPlaceholder(v) {
			continue
		}
		cp, err := a.Restore(ctx, client.AtVersion(v.Number))
		if err == nil {
			err = decode(cp)
		}
		if err == nil {
			return v.Number, newest, nil
		}
		if !isDamaged(err) && !errors.Is(err, hawser.ErrVersionGone) {
			return 0, 0, err
		}
		report(v.Number, err)
	}
	return 0, 0, &hawser.Error{
		Code: hawser.CodeCorrupt, Op: "restore", Key: c.Name,
		Msg: "none of the agent's versions is valid; nothing was written", Err: bad,
	}
}

// reportBad reports a version from which the agent cannot resume.
func (r *runner[S]) reportBad(ctx context.Context, version uint64, err error) {
	e := Event{Kind: Bad, Version: version, Err: err}
	r.emit(e)
	r.recordBadVersion(ctx, e)
}

// rollBack pins the bad version newest for later inspection, and then rolls the agent back to the
// valid version good.
func (r *runner[S]) rollBack(ctx context.Context, claim *client.Claim, good, newest uint64) (restored[S], error) {
	// The pin only keeps the version for inspection, so a failure must not stop the agent.
	if _, err := claim.Agent().Pin(ctx, newest); err != nil {
		r.cfg.Logger.Warn("agent: failed to pin the bad version", "agent", r.cfg.Name, "version", newest, "error", err)
	}
	// Make the rollback conditional on the bad version's number explicitly, because the agent's
	// handle may not have seen that version.
	v, err := claim.Rollback(ctx, good, client.ExpectVersion(newest))
	if err != nil {
		return restored[S]{}, fmt.Errorf("roll back from version %d to %d: %w", newest, good, err)
	}
	r.emit(Event{Kind: RolledBack, Version: v.Number, Err: fmt.Errorf("version %d is bad; the newest valid version is %d", newest, good)})
	cp, err := claim.Restore(ctx, client.WithoutMessages())
	if err != nil {
		return restored[S]{}, err
	}
	state, err := r.decode(ctx, cp)
	if err != nil {
		return restored[S]{}, err
	}
	r.endRestore(cp.Version.Number)
	return restored[S]{decoded: state, version: cp.Version.Number, effects: cp.Effects}, nil
}

// begin records the agent's head version before this process starts to wait for the claim. If a
// later version marks the agent as finished, this process finishes too. begin retries while the
// store is unavailable.
func (r *runner[S]) begin(ctx context.Context) error {
	for pause := firstPause; r.isLater == nil; pause = min(2*pause, maxPause) {
		if err := r.claiming.Begin(ctx); err != nil {
			return err
		}
		a, err := r.client.Agent(r.cfg.Name).Show(ctx)
		r.claiming.End()
		switch {
		case err == nil, errors.Is(err, hawser.ErrNotFound):
			r.isLater = func(v hawser.Version) bool { return cmp.Or(v.Resumes, v.Number) > a.Head }
		case ctx.Err() != nil || !transient.Is(err) || isReplaced(err):
			return err
		default:
			if pause == firstPause || pause == maxPause {
				r.cfg.Logger.Warn("agent: waiting for the cluster", "agent", r.cfg.Name, "error", err)
			}
			async.Sleep(ctx, pause) // if ctx ends, the next Show returns its error
		}
	}
	return nil
}

// isFinished reports whether the newest version marks the agent as finished for this process, so
// that the process must run no step.
func (r *runner[S]) isFinished(newest hawser.Version) bool {
	return client.Finished(newest) && (r.cfg.Once || r.isLater(newest))
}
