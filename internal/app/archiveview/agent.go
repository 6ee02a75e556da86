// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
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
	return v.describe(ctx, e, floors[id.Namespace])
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
				err = emit(v.describe(ctx, e, floors[e.ID.Namespace]))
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

func (v View) describe(ctx context.Context, e snapshot.Entry, floorEpoch uint64) (a Agent, err error) {
	hasClaimedVersion := false
	err = v.each(ctx, e.Range(), func(found snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Agent:
			a.Agent = hawser.Agent{ID: item.ID, Head: item.Head, Versions: item.Versions, CreatedAt: table.Unix(item.Created), Epoch: item.Epoch, Fenced: item.Fenced}
			if item.Live == 0 && item.Deleted != 0 {
				a.DeletedAt = table.Unix(item.Deleted)
			}
		case *snapshot.Version:
			item.Agent = e.ID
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

// Versions lists the versions of an agent, newest first. It keeps 8 bytes for each version in memory.
func (v View) Versions(ctx context.Context, id hawser.AgentID) iter.Seq2[hawser.Version, error] {
	return sequence(func(emit func(hawser.Version, error) error) error {
		e, err := v.entry(id)
		if err != nil {
			return err
		}
		if e.Live == 0 {
			return notFound("agent", id.String(), "was deleted before the archive was created")
		}
		var locations []snapshot.Location
		if err := eachOf(ctx, v, e.Range(), func(_ *snapshot.Version, at snapshot.Range) error {
			locations = append(locations, at.From)
			return nil
		}); err != nil {
			return err
		}
		for _, at := range slices.Backward(locations) {
			item, err := itemAt[*snapshot.Version](ctx, v, at)
			if err != nil {
				return err
			}
			item.Agent = id
			if err := emit(item.Version, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// Version describes one version. The number 0 means the head.
func (v View) Version(ctx context.Context, ref hawser.VersionRef) (hawser.Version, error) {
	for version, err := range v.Versions(ctx, ref.Agent) {
		if err != nil || ref.Number == 0 || version.Number == ref.Number {
			return version, err
		}
	}
	return hawser.Version{}, notFound("version", ref.String(), "the version is not in this archive")
}
