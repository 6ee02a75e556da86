// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
)

// Rollback returns the subgraphs of a thread to their state at the time of the thread's version
// number, and then calls rollback. If a step is rejected, Rollback restores the subgraphs. A record of
// the server regains the tags of that version even below [LostTagsLevel]. The other agents of the server's thread stay unchanged.
func Rollback(ctx context.Context, c *client.Client, name string, number uint64, cond Condition, rollback func() error) error {
	if err := rollbackCheckpoints(ctx, c, name, number, cond, rollback); err != nil || cond.Fence != 0 {
		return err
	}
	if layout.HasDerivedTags(name) {
		if err := restoreTags(ctx, c.Agent(name), number); err != nil {
			return fmt.Errorf("%s was rolled back, but has kept its tags; repeat the rollback: %w", name, err)
		}
	}
	if t, ok := layout.Of(name); !ok || t.IsNamedBy(name) {
		Wake(ctx, c, name)
	}
	return nil
}

// IsRolledBackWith reports whether a [Rollback] of the named agent of m's thread includes m.
func (m Member) IsRolledBackWith(name string) bool {
	return m.Name == name || m.Live != nil && isThread(*m.Live) && layout.IsSubgraph(name, m.Name)
}

// rollbackCheckpoints implements [Rollback] for a thread and its subgraphs.
func rollbackCheckpoints(ctx context.Context, c *client.Client, name string, number uint64, cond Condition, rollback func() error) error {
	info, err := show(ctx, c.Agent(name))
	if err != nil {
		return err
	}
	if !isThread(info) || !cond.isMetBy(info) {
		return rollback()
	}
	if cond.Expect == nil && cond.Request != nil {
		outcome, err := c.Outcome(ctx, *cond.Request)
		if outcome.State == client.OutcomeDone || errors.Is(err, hawser.ErrRequestMismatch) {
			return rollback()
		}
		if err != nil {
			return err
		}
	}
	at, subgraphs, err := subgraphsAt(ctx, c, info, number)
	if err != nil {
		return err
	}
	overwrite := cond.Force && cond.Expect == nil && info.Fenced // the thread's owner also saves the subgraphs
	var undo []func() error
	for _, s := range subgraphs {
		if s.then.SHA256 == s.head.SHA256 || s.then.Number == 0 && IsEmpty(s.head) {
			continue
		}
		a := c.Agent(s.head.Agent.Name)
		var v hawser.Version
		if s.then.Number == 0 {
			v, err = EmptyOver(ctx, c, s.head, overwrite)
		} else {
			v, err = a.Rollback(ctx, s.then.Number, subgraphCondition(s.head, overwrite)...)
		}
		if err != nil {
			return abort(subgraphError(s.head.Agent.Name, err), undo)
		}
		undo = append(undo, func() error {
			options := []client.WriteOption{client.ExpectVersion(v.Number)}
			if overwrite {
				options = append(options, client.Force())
			}
			_, err := a.Rollback(ctx, v.Parent, options...)
			return err
		})
	}
	return abortUnlessDone(ctx, c.Agent(name), rollback(), undo, func(head *hawser.Version) bool {
		return head != nil && head.Number != info.Version.Number && head.SHA256 == at.SHA256
	})
}

// Fork copies the subgraphs of source as they were at the time of its version number, and then
// calls fork. Number 0 means the newest version. If a step is rejected, Fork deletes the copies.
func Fork(ctx context.Context, c *client.Client, source string, number uint64, target string, fork func() error) error {
	info, err := show(ctx, c.Agent(source))
	if err != nil {
		return err
	}
	if !isThread(info) {
		return fork()
	}
	existing, err := show(ctx, c.Agent(target))
	if err != nil {
		return err
	}
	if _, err := hawser.NewAgentID(info.ID.Namespace, target); err != nil || existing.Version != nil {
		return fork()
	}
	at, subgraphs, err := subgraphsAt(ctx, c, info, cmp.Or(number, info.Version.Number))
	if err != nil {
		return err
	}
	var undo []func() error
	for _, s := range subgraphs {
		if s.then.Number == 0 || IsEmpty(s.then) {
			continue
		}
		name := layout.SubgraphPrefix(target) + strings.TrimPrefix(s.head.Agent.Name, layout.SubgraphPrefix(info.ID.Name))
		v, err := c.Agent(s.head.Agent.Name).Fork(ctx, name, client.AtVersion(s.then.Number))
		if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok && conflict.Head.SHA256 == s.then.SHA256 {
			continue // an earlier, interrupted attempt of this fork has already copied the subgraph
		}
		if err != nil {
			return abort(subgraphError(name, err), undo)
		}
		undo = append(undo, func() error { return c.Agent(name).Delete(ctx, client.ExpectVersion(v.Number)) })
	}
	return abortUnlessDone(ctx, c.Agent(target), fork(), undo, func(head *hawser.Version) bool { return head != nil && head.SHA256 == at.SHA256 })
}

// abortUnlessDone is like abort for the error of the operation on the thread's own agent. It keeps
// the changes if isDone accepts the newest version of that agent, which is nil if there is none. A
// concurrent caller has then completed the same operation, and relies on the changed subgraphs.
func abortUnlessDone(ctx context.Context, thread *client.Agent, err error, undo []func() error, isDone func(head *hawser.Version) bool) error {
	if len(undo) > 0 && (errors.Is(err, hawser.ErrConflict) || errors.Is(err, hawser.ErrNotFound)) {
		if info, failure := show(ctx, thread); failure == nil && isDone(info.Version) {
			return err
		}
	}
	return abort(err, undo)
}

// abort returns err, which may be nil. If err shows that the operation on the thread was rejected,
// abort first undoes the changes already made to the thread's subgraphs.
func abort(err error, undo []func() error) error {
	if err == nil || errors.Is(err, hawser.ErrOutcomeUnknown) {
		return err
	}
	for _, step := range slices.Backward(undo) {
		if failure := step(); failure != nil && !errors.Is(failure, hawser.ErrConflict) {
			return fmt.Errorf("%w; some subgraphs of the thread have changed, so repeat the operation", err)
		}
	}
	return err
}

func subgraphError(name string, err error) error { return fmt.Errorf("subgraph %q: %w", name, err) }

// subgraph holds the newest version of a subgraph, and its version at an earlier time. then is zero
// if the subgraph did not exist at that time.
type subgraph struct{ head, then hawser.Version }

// subgraphsAt returns a version of a thread, and the state of its subgraphs when that version was
// saved. For the thread's newest version, it returns the current subgraphs instead, because
// subgraphs can advance while the thread saves nothing. It returns no subgraphs if the version does
// not exist.
func subgraphsAt(ctx context.Context, c *client.Client, thread hawser.Agent, number uint64) (hawser.Version, []subgraph, error) {
	var at hawser.Version
	for v, err := range c.Agent(thread.ID.Name).Versions(ctx, client.Before(number+1), client.Limit(1)) {
		if err != nil {
			return at, nil, err
		}
		at = v
	}
	if at.Number != number || at.State != hawser.VersionLive {
		return at, nil, nil
	}
	heads, err := Subgraphs(ctx, c, thread.ID.Name)
	if err != nil {
		return at, nil, err
	}
	moment := versiontime.Moment{Time: at.CreatedAt, Revision: at.Revision}
	subgraphs := make([]subgraph, len(heads))
	for i, head := range heads {
		subgraphs[i] = subgraph{head, head}
		if number != thread.Version.Number && moment.Precedes(head) {
			if subgraphs[i].then, err = versionAt(ctx, c.Agent(head.Agent.Name), at); err != nil {
				return at, nil, err
			}
		}
	}
	return at, subgraphs, nil
}

// versionAt returns the version that a subgraph had when the thread saved version at, or zero if
// the subgraph was created later.
func versionAt(ctx context.Context, a *client.Agent, at hawser.Version) (hawser.Version, error) {
	v, err := a.VersionAsOf(ctx, at)
	switch {
	case errors.Is(err, versiontime.ErrTooEarly):
		return v, nil
	case errors.Is(err, hawser.ErrVersionGone):
		return v, hawser.Errorf(hawser.CodeVersionGone, "subgraph", a.ID().String(),
			"the version that belongs to version %d of the thread was removed; choose a later version of the thread", at.Number)
	}
	return v, err
}
