// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// maxPasses is the max number of times that a delete lists and removes the parts of a thread.
const maxPasses = 8

// Delete deletes or purges an agent by calling remove. If the agent's name means a whole thread (see
// [layout.Thread.IsNamedBy]), Delete includes all agents of the thread, and its error names the agents
// that remain. For a LangGraph thread without the server, it includes the subgraphs.
func Delete(ctx context.Context, c *client.Client, name string, cond Condition, purge bool, remove func() error) error {
	if t, ok := layout.Of(name); ok && t.IsNamedBy(name) {
		return DeleteWhole(ctx, c, name, cond, purge, remove)
	}
	return deleteCheckpoints(ctx, c, name, cond, purge, remove)
}

// DeleteForAdapter is like [Delete] for a request that may come from the thread's own program. Without
// purge, only the server's record means a whole thread. The server deletes the checkpoints of a thread
// that continues to exist, and the other programs delete each of their agents.
func DeleteForAdapter(ctx context.Context, c *client.Client, name string, cond Condition, purge bool, remove func() error) error {
	if purge || strings.HasPrefix(name, layout.Threads+"/") {
		return Delete(ctx, c, name, cond, purge, remove)
	}
	return deleteCheckpoints(ctx, c, name, cond, purge, remove)
}

// DeleteWhole is like [Delete], but each agent of a [layout.Thread] means the whole thread.
func DeleteWhole(ctx context.Context, c *client.Client, name string, cond Condition, purge bool, remove func() error) error {
	t, ok, err := resolve(ctx, c, name)
	if err != nil {
		return err
	}
	if !ok {
		return deleteCheckpoints(ctx, c, name, cond, purge, remove)
	}
	info, err := show(ctx, c.Agent(name))
	if err != nil {
		return err
	}
	cond.Force = true // a delete without a fence ends any claim
	isRejected := info.Version != nil && !cond.isMetBy(info)
	needsAgent := cond.Fence != 0 || cond.Expect != nil && !purge
	if isRejected || info.Version == nil && needsAgent {
		return remove()
	}
	d := deletion{c: c, thread: t, name: name, cond: cond, remove: remove, scope: scope(purge)}
	members, err := membersOf(ctx, c, t, d.scope)
	switch {
	case err != nil:
		return err
	case purge:
		return d.purge(ctx)
	case !slices.ContainsFunc(members, d.isPart) && (name == t.Root() || len(members) == 0):
		return remove()
	}
	return d.delete(ctx)
}

// deletion is a delete or a purge of a thread. remove applies it to the agent with the name.
type deletion struct {
	c      *client.Client
	thread layout.Thread
	name   string
	cond   Condition
	remove func() error
	scope  scope
}

// delete moves a thread to the trash.
func (d deletion) delete(ctx context.Context) error {
	var undo []func() error
	if root := d.c.Agent(d.thread.Root()); d.name != d.thread.Root() {
		if err := root.Delete(ctx); err == nil {
			undo = append(undo, func() error { _, err := root.Undelete(ctx); return err })
		} else if !errors.Is(err, hawser.ErrNotFound) {
			return err
		}
	}
	if err := d.remove(); err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return abort(err, undo)
	}
	return d.removeParts(ctx)
}

// purge removes a thread permanently. The named agent outlives the others, even the root, so that a
// repeated purge finds the thread by that agent's tags.
func (d deletion) purge(ctx context.Context) error {
	root, isRoot := d.c.Agent(d.thread.Root()), d.name == d.thread.Root()
	var options []client.DeleteOption
	if isRoot && d.cond.Expect != nil {
		options = append(options, client.ExpectVersion(*d.cond.Expect))
	}
	if !isRoot || d.cond.Fence == 0 { // the owner of a root is the thread's writer, and needs its claim for remove
		if err := root.Delete(ctx, options...); err != nil && !errors.Is(err, hawser.ErrNotFound) {
			return err
		}
	}
	if err := d.removeParts(ctx); err != nil {
		return err
	}
	if isRoot {
		return d.remove()
	}
	if err := d.c.Agent(d.thread.Root()).Delete(ctx, client.Purge(), client.ExpectVersion(0)); err != nil {
		return err
	}
	if err := d.remove(); err != nil {
		return err
	}
	return d.removeParts(ctx) // the owner of the named agent could write until now
}

// isPart reports whether removeParts removes m. A plain delete leaves the timers, which the server
// may be handling, and which it removes when they are due.
func (d deletion) isPart(m Member) bool {
	isTimer := strings.HasPrefix(m.Name, layout.Timers+"/")
	return m.Name != d.thread.Root() && m.Name != d.name && (d.scope == withTrash || !isTimer)
}

// removeParts removes the parts of the thread until none is left, because a run may still create parts.
func (d deletion) removeParts(ctx context.Context) error {
	if err := d.endClaims(ctx); err != nil {
		return fmt.Errorf("stop the run of thread %s: %w", d.thread.Root(), err)
	}
	var failure error
	for pass := 0; ; pass++ {
		members, err := membersOf(ctx, d.c, d.thread, d.scope)
		if err != nil {
			return errors.Join(failure, err)
		}
		isRecreated := len(members) > 0 && members[0].Name == d.thread.Root() && members[0].Live != nil && d.cond.Fence == 0
		parts := Names(slices.DeleteFunc(members, func(m Member) bool { return !d.isPart(m) }))
		switch {
		case len(parts) == 0:
			return nil
		case failure != nil:
			return fmt.Errorf("thread %s still has the agents %s: %w", d.thread.Root(), List(parts), failure)
		case isRecreated || pass == maxPasses:
			return hawser.Errorf(hawser.CodeRefused, "delete", d.thread.Root(), "a program is still writing the thread, which has the agents %s; stop the program, and repeat the operation", List(parts))
		}
		failure = d.removeInOrder(ctx, parts)
	}
}

// removeInOrder removes the parts by which [Orphans] finds a thread last, so that it still finds the
// thread after an interruption.
func (d deletion) removeInOrder(ctx context.Context, parts []string) error {
	var first, last []string
	for _, name := range parts {
		if slices.ContainsFunc(serverOnly, func(prefix string) bool { return IsBelow(name, prefix) }) {
			last = append(last, name)
		} else {
			first = append(first, name)
		}
	}
	if err := each(ctx, first, d.removePart); err != nil {
		return err
	}
	return each(ctx, last, d.removePart)
}

func (d deletion) removePart(ctx context.Context, name string) error {
	var options []client.DeleteOption
	if d.scope == withTrash {
		options = append(options, client.Purge())
	}
	if err := d.c.Agent(name).Delete(ctx, options...); !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	return nil
}

// endClaims stops a run of the server that owns an agent without a version, as before the thread's first
// checkpoint. No listing shows such an agent or its stream.
func (d deletion) endClaims(ctx context.Context) error {
	if d.thread.Kind != layout.Server {
		return nil
	}
	for _, name := range []string{d.thread.Work(), d.thread.Checkpoints()} {
		if err := d.endClaim(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (d deletion) endClaim(ctx context.Context, name string) error {
	a := d.c.Agent(name)
	isCaller := name == d.name && d.cond.Fence != 0
	if isClaimed, err := isOnlyClaimed(ctx, a); err != nil || !isClaimed || isCaller {
		return err
	}
	switch err := a.Delete(ctx, client.ExpectVersion(0)); {
	case errors.Is(err, hawser.ErrConflict): // the owner has just saved its first version
		return d.removePart(ctx, name)
	case !errors.Is(err, hawser.ErrNotFound):
		return err
	}
	// Another owner may have claimed the name meanwhile.
	if isClaimed, err := isOnlyClaimed(ctx, a); err != nil || !isClaimed {
		return err
	}
	err := a.Unclaim(ctx, "the thread was deleted")
	if err != nil && !errors.Is(err, hawser.ErrNotFound) && !errors.Is(err, hawser.ErrFenced) {
		return err
	}
	if name == d.name {
		return nil
	}
	return d.removePart(ctx, name)
}

// isOnlyClaimed reports whether an agent has an owner but no version.
func isOnlyClaimed(ctx context.Context, a *client.Agent) (bool, error) {
	if info, err := show(ctx, a); err != nil || info.Version != nil {
		return false, err
	}
	holding, err := a.Owner(ctx)
	if errors.Is(err, hawser.ErrNotFound) {
		return false, nil
	}
	return slices.ContainsFunc(holding.Holders, func(h hawser.Holder) bool { return !h.Ending }), err
}
