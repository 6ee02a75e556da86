// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// Undeletion is the checked result of [Undelete].
type Undeletion struct {
	// Head is the newest version of the named agent, or of the root if the thread has no such agent.
	Head hawser.Version
	// IsServed is set if the agent belongs to a thread of the server.
	IsServed bool
	// Deleted names the agents of the conversation that are still in the trash.
	Deleted []string
	// Lost names the agents that the conversation needs, and that are not even in the trash.
	Lost []string
	// Below names the other agents below the name that stay in the trash, such as the children of a run.
	Below []string
	// Agents names the undeleted agents.
	Agents []string

	isPlan bool
}

// Undelete undeletes an agent. If the agent's name means a whole conversation, Undelete includes the agents
// that were deleted with the conversation. Without force, it fails as [CheckNotReused] does.
func Undelete(ctx context.Context, c *client.Client, a *client.Agent, force bool) (Undeletion, error) {
	return undelete(ctx, c, a, force, Undeletion{})
}

// PlanUndelete returns the result that [Undelete] would have, without changing anything.
func PlanUndelete(ctx context.Context, c *client.Client, a *client.Agent, force bool) (Undeletion, error) {
	return undelete(ctx, c, a, force, Undeletion{isPlan: true})
}

// Missing returns the agents that the conversation or the name still lacks.
func (u *Undeletion) Missing() []string { return slices.Concat(u.Lost, u.Deleted, u.Below) }

func undelete(ctx context.Context, c *client.Client, a *client.Agent, force bool, u Undeletion) (Undeletion, error) {
	name := a.ID().Name
	t, ok, err := resolve(ctx, c, name)
	u.IsServed = ok && t.Kind == layout.Server
	if err == nil && !force {
		err = CheckNotReused(ctx, c, name)
	}
	isWhole := ok && t.IsNamedBy(name)
	if err == nil && !force && !isWhole {
		err = CheckPart(ctx, c, name)
	}
	switch {
	case err != nil:
	case isWhole:
		u.Head, err = u.undeleteThread(ctx, c, t, a, force && u.IsServed)
	default:
		u.Head, err = u.undeleteWithCompanions(ctx, c, a)
	}
	if err != nil {
		return u, err
	}
	slices.Sort(u.Agents)
	if u.isPlan {
		return u, u.checkRest(ctx, c)
	}
	if u.IsServed {
		Wake(ctx, c, name)
	}
	markForMastra(ctx, c, name)
	if err := u.checkRest(ctx, c); err != nil {
		return u, fmt.Errorf("%s is undeleted, but the check of its conversation has failed; repeat the operation: %w", name, err)
	}
	return u, nil
}

// undeleteOne undeletes one agent, or only reads its newest version for a plan.
func (u *Undeletion) undeleteOne(ctx context.Context, a *client.Agent) (hawser.Version, error) {
	u.Agents = append(u.Agents, a.ID().Name)
	if !u.isPlan {
		return a.Undelete(ctx)
	}
	head, _, err := HeadAfterUndelete(ctx, a)
	return head, err
}

// HeadAfterUndelete returns the newest version of the live agent with a name, or else of the deleted agent.
func HeadAfterUndelete(ctx context.Context, a *client.Agent) (_ hawser.Version, isLive bool, _ error) {
	info, err := show(ctx, a)
	if err != nil {
		return hawser.Version{}, false, err
	}
	if info.Version != nil {
		return *info.Version, true, nil
	}
	for v, err := range a.DeletedVersions(ctx, client.Limit(1)) {
		if err == nil {
			return v, false, nil
		}
	}
	last, err := a.RestoreDeleted(ctx) // reports why the list failed
	return last.Version, false, err
}

func (u *Undeletion) staysDeleted(m Member) bool {
	_, isUndeleted := slices.BinarySearch(u.Agents, m.Name)
	return m.Live == nil && !isUndeleted
}

// checkRest finds the agents that the undelete omits, as far as the caller may list them.
func (u *Undeletion) checkRest(ctx context.Context, c *client.Client) error {
	if err := u.check(ctx, c); err != nil && !isHidden(err) {
		return err
	}
	below, err := othersBelow(ctx, c, u.Head.Agent.Name)
	u.Below = Names(slices.DeleteFunc(below, func(m Member) bool { return !u.staysDeleted(m) || slices.Contains(u.Deleted, m.Name) }))
	return err
}

// check finds the agents that the conversation lacks after the undelete.
func (u *Undeletion) check(ctx context.Context, c *client.Client) error {
	if !u.IsServed && u.Head.ContentType != ContentType && !mayHaveNeighbors(u.Head) {
		return nil
	}
	members, err := Members(ctx, c, u.Head.Agent.Name)
	if err == nil && len(members) == 0 {
		members, err = neighborsOf(ctx, c, u.Head)
	}
	for _, m := range members {
		if u.staysDeleted(m) && !IsBelow(m.Name, layout.Timers) { // the server renews its timers
			u.Deleted = append(u.Deleted, m.Name)
		}
	}
	if t, _ := layout.Of(u.Head.Agent.Name); err == nil && u.IsServed {
		u.Lost, err = lostAgents(ctx, c, t, Names(members))
	}
	return err
}

// lostAgents returns the record of the server's thread if it is not among the stored agents, or the
// checkpoints if they are not although the thread has runs.
func lostAgents(ctx context.Context, c *client.Client, t layout.Thread, stored []string) ([]string, error) {
	if !slices.Contains(stored, t.Root()) {
		return []string{t.Root()}, nil
	}
	hasRuns := slices.ContainsFunc(stored, func(name string) bool { return IsBelow(name, layout.Runs) })
	if !hasRuns || slices.Contains(stored, t.Checkpoints()) {
		return nil, nil
	}
	tombstone, err := show(ctx, c.Agent(t.Checkpoints()))
	if tombstone.CreatedAt.Unix() <= 0 { // no run has saved a checkpoint; Head may come from the namespace's floor
		return nil, err
	}
	return []string{t.Checkpoints()}, nil
}

// neighborsOf returns the other agents of a conversation that [layout.Of] does not recognize, given the
// newest version of one of its agents.
func neighborsOf(ctx context.Context, c *client.Client, head hawser.Version) ([]Member, error) {
	if !mayHaveNeighbors(head) {
		return nil, nil
	}
	rest, err := RestOf(ctx, c, head.Agent.Name)
	if err != nil {
		return nil, err
	}
	configs, _, err := pushConfigs(ctx, c, []string{head.Agent.Name})
	return sortedByName(append(rest, configs...)), err
}

func mayHaveNeighbors(head hawser.Version) bool {
	return head.ContentType == layout.LinesType || head.Labels[layout.A2ATaskLabel] != ""
}

// undeleteWithCompanions undeletes an agent, and the parts of its conversation that were deleted after it. The
// parts are first, because a repeat finds them only while the agent is deleted.
func (u *Undeletion) undeleteWithCompanions(ctx context.Context, c *client.Client, a *client.Agent) (hawser.Version, error) {
	parts, err := deletedCompanions(ctx, c, a)
	if err != nil {
		return hawser.Version{}, err
	}
	if err := u.undeleteAll(ctx, c, parts); err != nil {
		return hawser.Version{}, err
	}
	return u.undeleteCheckpoints(ctx, c, a)
}

// deletedCompanions returns the parts of a deleted agent's conversation that were deleted after it.
func deletedCompanions(ctx context.Context, c *client.Client, a *client.Agent) ([]string, error) {
	name := a.ID().Name
	if _, isPart := layout.RootOfPart(name); isPart || !layout.MayHaveCustomLayout(name) {
		return nil, nil
	}
	self, _, err := inTrash(ctx, c, name)
	if err != nil || self.ID.IsZero() || self.Recreated {
		return nil, err
	}
	head, _, err := HeadAfterUndelete(ctx, a)
	if err != nil {
		return nil, err
	}
	parts, err := neighborsOf(ctx, c, head)
	parts = slices.DeleteFunc(parts, func(m Member) bool { return m.Live != nil || m.Deleted.DeletedAt.Before(self.DeletedAt) })
	return Names(parts), err
}

// undeleteThread undeletes a thread that agent a names. If the root is live, it undeletes only a, unless
// merge is set.
func (u *Undeletion) undeleteThread(ctx context.Context, c *client.Client, t layout.Thread, a *client.Agent, merge bool) (hawser.Version, error) {
	members, err := membersOf(ctx, c, t, withTrash)
	if err != nil {
		return hawser.Version{}, err
	}
	root := memberNamed(members, t.Root())
	if root.Deleted == nil || root.Live != nil && !merge {
		if !merge {
			if err := CheckPart(ctx, c, a.ID().Name); err != nil {
				return hawser.Version{}, err
			}
		}
		return u.undeleteCheckpoints(ctx, c, a)
	}
	since, err := deletionStart(ctx, c, t, *root.Deleted)
	if err != nil {
		return hawser.Version{}, err
	}
	hasNewCheckpoints := root.Live != nil && memberNamed(members, t.Checkpoints()).Live != nil
	if hasNewCheckpoints { // the old subgraphs must not become part of the new thread's state
		if _, err := u.undeleteCheckpoints(ctx, c, c.Agent(t.Checkpoints())); err != nil {
			return hawser.Version{}, err
		}
	}
	var parts, timers []string
	for _, m := range members[1:] {
		switch {
		case m.Live != nil || m.Deleted.DeletedAt.Before(since):
		case hasNewCheckpoints && IsBelow(m.Name, t.Checkpoints()):
		case IsBelow(m.Name, layout.Timers): // the server would discard a timer while the root is missing
			timers = append(timers, m.Name)
		default:
			parts = append(parts, m.Name)
		}
	}
	hasCheckpoints := slices.Contains(parts, t.Checkpoints()) || memberNamed(members, t.Checkpoints()).Live != nil
	if hasCheckpoints && !merge {
		if err := checkOneConversation(ctx, c, t, t.Checkpoints()); err != nil {
			return hawser.Version{}, err
		}
	}
	if err := u.undeleteAll(ctx, c, parts); err != nil {
		return hawser.Version{}, err
	}
	head, err := u.undeleteOne(ctx, c.Agent(t.Root()))
	if err != nil {
		return hawser.Version{}, err
	}
	named, err := show(ctx, a)
	if named.Version != nil {
		head = *named.Version
	}
	return head, errors.Join(err, u.undeleteAll(ctx, c, timers))
}

// undeleteAll undeletes the parts of a conversation.
func (u *Undeletion) undeleteAll(ctx context.Context, c *client.Client, parts []string) error {
	u.Agents = append(u.Agents, parts...)
	if u.isPlan {
		return nil
	}
	return each(ctx, parts, func(ctx context.Context, name string) error {
		if _, err := c.Agent(name).Undelete(ctx); err != nil {
			return fmt.Errorf("undelete the part %s: %w", name, err)
		}
		return nil
	})
}

// deletionStart returns the time at which the deletion of a thread began. Parts that were deleted earlier
// were deleted on their own. [Delete] begins with the root, but the server first saves a mark in it.
func deletionStart(ctx context.Context, c *client.Client, t layout.Thread, root hawser.DeletedAgent) (time.Time, error) {
	if t.Kind != layout.Server {
		return root.DeletedAt, nil
	}
	last, err := c.Agent(t.Root()).RestoreDeleted(ctx)
	if errors.Is(err, hawser.ErrNotFound) { // the record has left the trash, so include all parts
		return time.Time{}, nil
	}
	var record struct {
		IsDeleted bool `json:"is_deleted"`
	}
	if json.Unmarshal(last.State, &record) == nil && record.IsDeleted {
		return last.Version.CreatedAt, nil
	}
	return root.DeletedAt, err
}

// undeleteCheckpoints undeletes an agent. For a thread, it also undeletes the subgraphs that were deleted
// after the thread's last save. If a new thread has the name, the subgraphs regain their history without
// changing the new thread's state.
func (u *Undeletion) undeleteCheckpoints(ctx context.Context, c *client.Client, a *client.Agent) (hawser.Version, error) {
	self, below, err := inTrash(ctx, c, a.ID().Name)
	if err != nil {
		return hawser.Version{}, err
	}
	head, err := u.undeleteOne(ctx, a)
	if err != nil || head.ContentType != ContentType {
		return head, err
	}
	for _, d := range below {
		if !self.Recreated && d.DeletedAt.Before(head.CreatedAt) {
			continue
		}
		if last, err := c.Agent(d.ID.Name).RestoreDeleted(ctx); err == nil && last.Version.ContentType != ContentType {
			continue
		}
		v, err := u.undeleteOne(ctx, c.Agent(d.ID.Name))
		switch {
		case err != nil || d.Recreated || u.isPlan:
		case v.ContentType != ContentType: // a damaged state shows only now that the agent is not a subgraph
			err = deleteAgain(ctx, c, v)
		case self.Recreated:
			_, err = Empty(ctx, c, v)
		}
		if err != nil {
			return hawser.Version{}, subgraphError(d.ID.Name, err)
		}
	}
	return head, nil
}
