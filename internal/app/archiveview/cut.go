// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/snapshot"
)

func (v View) eachCut(ctx context.Context, namespace string, f func(*snapshot.Cut) error) error {
	if err := cmp.Or(v.checkWork("cuts"), v.checkNamespace("cuts", namespace)); err != nil {
		return err
	}
	return v.eachWork(ctx, func(found snapshot.Located) error {
		if item, ok := found.Item.(*snapshot.Cut); ok && item.Name.Namespace == namespace {
			return f(item)
		}
		return nil
	})
}

// Cuts lists the cuts of a namespace without their agents, sorted by name.
func (v View) Cuts(ctx context.Context, namespace string) iter.Seq2[hawser.Cut, error] {
	return sequence(func(emit func(hawser.Cut, error) error) error {
		return v.eachCut(ctx, namespace, func(item *snapshot.Cut) error { return emit(cut.Describe(item), nil) })
	})
}

// Cut describes a cut with its agents, and reports which of them can no longer be rolled back.
func (v View) Cut(ctx context.Context, name hawser.AgentID) (hawser.Cut, error) {
	var found *snapshot.Cut
	if err := v.eachCut(ctx, name.Namespace, func(item *snapshot.Cut) error {
		if item.Name == name {
			found = item
		}
		return nil
	}); err != nil || found == nil {
		return hawser.Cut{}, cmp.Or(err, notFound("cut", name.String(), "the cut is not in this archive"))
	}
	info := cut.Describe(found)
	for _, member := range found.Agents {
		a := hawser.CutAgent{Agent: hawser.AgentID{Namespace: name.Namespace, Name: member.Name}, Number: member.Number}
		switch version, err := v.Version(ctx, hawser.VersionRef{Agent: a.Agent, Number: a.Number}); {
		case errors.Is(err, hawser.ErrNotFound): // only a delete removes the version of a cut
			a.Problem = "the agent was deleted after the cut"
		case err != nil:
			return hawser.Cut{}, err
		case version.State == hawser.VersionBad:
			a.Problem = fmt.Sprintf("version %d is marked bad", a.Number)
		}
		info.Agents = append(info.Agents, a)
	}
	err := v.markOmitted(ctx, &info)
	return info, err
}

// markOmitted marks the agents of a cut whose messages it has not kept.
func (v View) markOmitted(ctx context.Context, info *hawser.Cut) error {
	isOmitted := func(box snapshot.KeptInbox) bool { return box.Omitted && box.Cut == uint64(info.Revision) }
	return v.eachWork(ctx, func(found snapshot.Located) error {
		kept, ok := found.Item.(*snapshot.KeptInboxes)
		if !ok || !slices.ContainsFunc(kept.Cuts, isOmitted) {
			return nil
		}
		for i := range info.Agents {
			if info.Agents[i].Agent == kept.Agent {
				info.Agents[i].OmitsMessages = true
			}
		}
		return nil
	})
}
