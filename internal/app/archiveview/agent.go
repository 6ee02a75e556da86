// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"iter"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// Covers reports whether an archive with header h contains the agent, if the agent exists.
func Covers(h snapshot.Header, id hawser.AgentID) bool {
	s, _ := table.Select(h.Namespace, h.Prefix) // a header has valid names
	return h.Whole() || h.Namespace == id.Namespace && s.Contains(id.Name)
}

// checkAgent returns an error unless the archive covers the agent.
func (v View) checkAgent(id hawser.AgentID) error {
	if !Covers(v.Header(), id) {
		return notFound("agent", id.String(), "the archive covers only %s", Scope(v.Header()))
	}
	return nil
}

// checkOverlap returns an error if the archive cannot contain any agent below a prefix. An empty namespace
// selects all agents.
func (v View) checkOverlap(namespace, prefix string) error {
	h := v.Header()
	asked, err := table.Select(namespace, prefix)
	if err != nil || namespace == "" || h.Namespace == namespace && asked.Contains(h.Prefix) {
		return err
	}
	if !Covers(h, hawser.AgentID{Namespace: namespace, Name: prefix}) {
		return notFound("agents below", namespace+"/"+prefix, "the archive covers only %s", Scope(h))
	}
	return nil
}

func (v View) entry(id hawser.AgentID) (snapshot.Entry, error) {
	if err := v.checkAgent(id); err != nil {
		return snapshot.Entry{}, err
	}
	return v.archive.Agent(id)
}

// Agent is a live or deleted agent. Archives contain no claims, so it has no owner. It is fenced if
// a restore would fence it.
type Agent struct {
	hawser.Agent
	// DeletedAt is zero for a live agent.
	DeletedAt time.Time
}

// Agent describes a live or deleted agent.
func (v View) Agent(ctx context.Context, id hawser.AgentID) (Agent, error) {
	e, err := v.entry(id)
	if err != nil {
		return Agent{}, err
	}
	floors, err := v.floorEpochs(ctx)
	if err != nil {
		return Agent{}, err
	}
	return v.describe(ctx, e.Range(), floors[id.Namespace])
}

// Agents lists either the live or the deleted agents below a prefix, sorted by name.
func (v View) Agents(ctx context.Context, namespace, prefix string, isDeleted bool) iter.Seq2[Agent, error] {
	return sequence(func(emit func(Agent, error) error) error {
		if err := v.checkOverlap(namespace, prefix); err != nil {
			return err
		}
		floors, err := v.floorEpochs(ctx)
		if err != nil {
			return err
		}
		for e, err := range v.archive.Agents(namespace, prefix) {
			if err == nil && (e.Live == 0) == isDeleted {
				err = emit(v.describe(ctx, e.Range(), floors[e.ID.Namespace]))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// floorEpochs returns the epoch of each namespace's floor, or nothing if the archive records fences.
func (v View) floorEpochs(ctx context.Context) (map[string]uint64, error) {
	epochs := map[string]uint64{}
	if v.Header().Fences {
		return epochs, nil
	}
	return epochs, eachOf(ctx, v, v.archive.ClusterRange(), func(f *snapshot.Floor, _ snapshot.Range) error {
		epochs[f.Namespace] = f.Epoch
		return nil
	})
}

func (v View) describe(ctx context.Context, section snapshot.Range, floorEpoch uint64) (a Agent, err error) {
	hasClaimedVersion := false
	err = v.each(ctx, section, func(found snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Agent:
			a.Agent = hawser.Agent{ID: item.ID, Head: item.Head, Versions: item.Versions, CreatedAt: table.Unix(item.Created), Epoch: item.Epoch, Fenced: item.Fenced}
			if item.Live == 0 && item.Deleted != 0 {
				a.DeletedAt = table.Unix(item.Deleted)
			}
		case *snapshot.Version:
			item.Agent = a.ID
			a.Version = &item.Version
			a.StoredSize += item.StoredSize
			hasClaimedVersion = hasClaimedVersion || item.Epoch != 0
		}
		return nil
	})
	if !v.Header().Fences {
		a.Fenced = hasClaimedVersion || a.Epoch > floorEpoch
	}
	return a, err
}

// Tagged lists the live agents below a prefix that have all the normalized tags, in the order of a cluster.
func (v View) Tagged(ctx context.Context, namespace, prefix string, tags []string) iter.Seq2[Agent, error] {
	return sequence(func(emit func(Agent, error) error) error {
		if err := v.checkOverlap(namespace, prefix); err != nil {
			return err
		}
		floors, err := v.floorEpochs(ctx)
		if err != nil {
			return err
		}
		s := sorter[taggedAgent]{window: sortWindow, compare: compareTagged}
		for found, err := range s.sorted(ctx, v.findTagged(ctx, namespace, prefix, tags)) {
			if err != nil {
				return err
			}
			if err := emit(v.describe(ctx, found.Section, floors[namespace])); err != nil {
				return err
			}
		}
		return nil
	})
}

// taggedAgent is an agent's position in a list by tag. The digest of the name sorts agents of equal order.
type taggedAgent struct {
	Order   uint64
	Digest  hawser.Hash
	Section snapshot.Range
}

func compareTagged(a, b taggedAgent) int {
	return cmp.Or(cmp.Compare(b.Order, a.Order), bytes.Compare(a.Digest[:], b.Digest[:]))
}

func (v View) findTagged(ctx context.Context, namespace, prefix string, tags []string) iter.Seq2[taggedAgent, error] {
	return sequence(func(emit func(taggedAgent, error) error) error {
		for e, err := range v.archive.Agents(namespace, prefix) {
			if err != nil {
				return err
			}
			a, err := v.describe(ctx, e.Range(), 0)
			if err != nil {
				return err
			}
			lacks := func(tag string) bool { return !slices.Contains(a.Version.Tags, tag) }
			if a.Version == nil || slices.ContainsFunc(tags, lacks) {
				continue
			}
			order := cmp.Or(a.Version.Order, uint64(max(0, a.CreatedAt.UnixMicro())))
			if err := emit(taggedAgent{order, sha256.Sum256([]byte(e.ID.Name)), e.Range()}, nil); err != nil {
				return err
			}
		}
		return nil
	})
}
