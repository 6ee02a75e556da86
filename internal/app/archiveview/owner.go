// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Selection selects agents as snapshot.Archive.Agents does. The zero value selects all namespaces.
type Selection struct{ Namespace, Prefix string }

// Contains reports whether s selects the agent.
func (s Selection) Contains(id hawser.AgentID) bool {
	if s.Namespace == "" {
		return true
	}
	rest, ok := strings.CutPrefix(id.Name, s.Prefix)
	if !ok || id.Namespace != s.Namespace {
		return false
	}
	return s.Prefix == "" || strings.HasSuffix(s.Prefix, "/") || rest == "" || rest[0] == '/'
}

// HasWork reports whether the archive has a message, a journal, a transaction or a cut of an agent that
// isWanted accepts. Such an agent need not have a history.
func (v View) HasWork(ctx context.Context, isWanted func(hawser.AgentID) bool) (has bool, err error) {
	err = v.each(ctx, v.archive.WorkRange(), func(found snapshot.Located) error {
		_, owners := classify(found.Item)
		if has = slices.ContainsFunc(owners, isWanted); has {
			return errStop
		}
		return nil
	})
	return has, err
}

// classify returns the kind of a work item, and the agents that it names. An effect names no agent, because
// it belongs to the preceding journal.
func classify(item snapshot.Item) (kind, []hawser.AgentID) {
	switch item := item.(type) {
	case *snapshot.Message:
		return kindMessages, named(item.Agent)
	case *snapshot.Inbox:
		return kindMessages, named(item.ID)
	case *snapshot.Session:
		return kindSessions, named(hawser.AgentID{Namespace: item.Namespace, Name: item.Agent})
	case *snapshot.Journal:
		return kindEffects, named(item.Owner)
	case *snapshot.Effect:
		return kindEffects, nil
	case *snapshot.Transaction:
		return kindTransactions, participants(item)
	case *snapshot.Decision:
		return kindTransactions, participants(&item.Transaction)
	case *snapshot.StepCommit:
		return kindTransactions, named(item.Agent)
	case *snapshot.TxnRollback:
		return kindTransactions, named(item.Agent)
	case *snapshot.Cut:
		members := make([]hawser.AgentID, len(item.Agents))
		for i, a := range item.Agents {
			members[i] = hawser.AgentID{Namespace: item.Name.Namespace, Name: a.Name}
		}
		return kindCuts, members
	case *snapshot.KeptInboxes:
		return kindCuts, named(item.Agent)
	case *snapshot.KeptMessage:
		return kindCuts, named(item.Agent)
	}
	return kindOther, nil
}

// named returns a list of id, which is empty if id has no name.
func named(id hawser.AgentID) []hawser.AgentID {
	if id.Name == "" {
		return nil
	}
	return []hawser.AgentID{id}
}

func participants(t *snapshot.Transaction) []hawser.AgentID {
	ids := make([]hawser.AgentID, len(t.Participants))
	for i, p := range t.Participants {
		ids[i] = hawser.AgentID{Namespace: t.ID.Namespace, Name: p.Name}
	}
	return ids
}
