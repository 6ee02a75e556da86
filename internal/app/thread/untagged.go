// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// LostTagsLevel is the first feature level at which a rollback sets the tags of its version, and the cluster
// remembers the tags that the rollback removes.
const LostTagsLevel = 11

// uncheckedRecipients is an entry of [Remains.Unchecked].
const uncheckedRecipients = "the agents that have saved no step were not checked for messages from the purged agents; upgrade all nodes, and repeat the erasure"

// FindRecipients sets r.Recipients to the agents that have saved no step, and that isLeft accepts for one
// of their senders. Call it after the purge, because the purged agents can send until then.
func (r *Remains) FindRecipients(ctx context.Context, c *client.Client, isLeft func(hawser.Unstarted) bool) error {
	r.Recipients = nil
	for u, err := range c.Unstarted(ctx, "") {
		switch {
		case errors.Is(err, hawser.ErrUnimplemented):
			r.Unchecked = append(r.Unchecked, uncheckedRecipients)
		case err != nil:
			return err
		case isLeft(u):
			r.Recipients = append(r.Recipients, u.Agent.Name)
		}
	}
	r.Recipients = slices.Compact(r.Recipients)
	return nil
}

// PurgedWith returns the argument of [Remains.FindRecipients] after a purge of a name with [Delete].
func PurgedWith(name string) func(hawser.Unstarted) bool {
	return func(u hawser.Unstarted) bool {
		return u.SenderPurged && (IsBelow(u.Sender, name) || IsPartOf(u.Sender, func(root string) bool { return root == name }))
	}
}

// IsPartOf reports whether an agent belongs to a thread with a name that isRoot accepts.
func IsPartOf(name string, isRoot func(string) bool) bool {
	return slices.ContainsFunc(layout.RootsOf(name), isRoot)
}

// MayBeOfPerson reports whether an agent with these tags is not known to belong to another person.
func (s *Search) MayBeOfPerson(tags []string) bool { return !s.hasOtherValue(tags) }

// LostTags returns the sorted names of the live and deleted agents below prefix that the search may have
// selected, had no rollback or restore removed tags from them. It includes those that still match.
func (s *Search) LostTags(ctx context.Context, prefix string) (names []string, _ error) {
	status, err := s.Client.Cluster().Status(ctx)
	if err != nil || status.FeatureLevel < LostTagsLevel {
		return nil, err
	}
	for _, filter := range []client.ListOption{client.HasLostTags(s.Tags...), client.HasLostTags()} {
		for a, err := range s.Client.Agents(ctx, prefix, filter) {
			if err != nil {
				return nil, err
			}
			names = append(names, a.ID.Name)
		}
		for d, err := range s.Client.DeletedAgents(ctx, prefix, filter) {
			if err != nil {
				return nil, err
			}
			names = append(names, d.ID.Name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}
