// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"cmp"
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// claimEvidence holds the facts in an archive that show whether an agent was ever claimed.
type claimEvidence struct {
	snapshot.Agent
	// floor is the floor of the agent's namespace.
	floor snapshot.Floor
	// hasClaimedVersion is set if one of the agent's versions was saved under a claim.
	hasClaimedVersion bool
}

// infersFence reports whether a restore fences the agent if its archive does not record fences.
func (e claimEvidence) infersFence() bool { return e.hasClaimedVersion || e.Epoch > e.floor.Epoch }

// claimScanner reads archive items in order, and calls found for each agent whose epoch is not 0. All
// other agents were never claimed.
type claimScanner struct {
	found   func(claimEvidence)
	floors  map[string]snapshot.Floor
	current claimEvidence
}

func newClaimScanner(found func(claimEvidence)) *claimScanner {
	return &claimScanner{found: found, floors: map[string]snapshot.Floor{}}
}

func (s *claimScanner) add(item snapshot.Item) {
	isComplete := false
	switch item := item.(type) {
	case *snapshot.Floor:
		s.floors[item.Namespace] = *item
	case *snapshot.Agent:
		s.current = claimEvidence{Agent: *item, floor: s.floors[item.ID.Namespace]}
		isComplete = item.Live == 0
	case *snapshot.Version:
		s.current.hasClaimedVersion = s.current.hasClaimedVersion || item.Epoch != 0
		isComplete = item.Number == s.current.Live
	}
	if isComplete && s.current.Epoch > 0 {
		s.found(s.current)
	}
}

func (s *claimScanner) addEncoded(items ...[]byte) error {
	for _, encoded := range items {
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			return err
		}
		s.add(item)
	}
	return nil
}

// InferredFences describes the agents for which an archive below format 6 does not show whether they
// were fenced. Their epochs may come from a claim, or from the floor of their namespace.
type InferredFences struct {
	// Unfenced lists those that accept writes without a claim after the restore, including deleted
	// agents.
	Unfenced []hawser.AgentID
	// Fenced counts those that the restore fences, because an archive of a prefix has no floor.
	// [Unfence] repairs them.
	Fenced int
}

// inferFences returns the result of restoring a.
func inferFences(ctx context.Context, a *snapshot.Archive) (InferredFences, error) {
	var inferred InferredFences
	lacksFloor := a.Header().Prefix != ""
	if a.Header().Fences || (a.Summary().Floors == 0 && !lacksFloor) {
		return inferred, nil
	}
	scanner := newClaimScanner(func(e claimEvidence) {
		switch {
		case !e.infersFence():
			inferred.Unfenced = append(inferred.Unfenced, e.ID)
		case lacksFloor && !e.hasClaimedVersion:
			inferred.Fenced++
		}
	})
	for encoded, err := range a.Encoded() {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return InferredFences{}, err
		}
		if err := scanner.addEncoded(encoded); err != nil {
			return InferredFences{}, err
		}
	}
	return inferred, nil
}
