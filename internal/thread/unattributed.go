// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// maxDeletedRead is the number of deleted agents that [Search.Unattributed] reads. A listing of the trash
// has neither content types nor tags.
const maxDeletedRead = 2000

// UncheckedTrash is the entry of [Remains.Unchecked] for an incomplete result of [Search.Unattributed].
const UncheckedTrash = "the trash is too large to check all deleted agents for conversations without the tag's key; " +
	"repeat the command with --prefix, or wait until they expire after 7 days"

// Unattributed checks the result of an erasure. It returns the sorted names of the server's records and of the
// conversations below prefix that are not known to belong to another person. found must come from
// [Search.Find] with the same prefix. rootOf returns the root of a version's conversation, or "".
func (s *Search) Unattributed(ctx context.Context, prefix string, found Findings, rootOf func(hawser.Version) string) (names []string, isComplete bool, _ error) {
	k := census{search: s, records: found.records, rootOf: rootOf, isGraph: map[string]bool{}, isNamed: map[string]bool{}}
	for name, record := range found.records {
		if record.verdict == isUnowned || record.verdict == isContested {
			k.isNamed[name] = true
		}
	}
	for a, err := range s.Client.Agents(ctx, prefix) {
		if err != nil {
			return nil, false, err
		}
		if a.Version != nil {
			k.add(*a.Version, a.CreatedAt)
		}
	}
	isComplete, err := k.addDeleted(ctx, prefix)
	if err == nil {
		err = errors.Join(k.addOlderForks(ctx), k.addJoined(ctx))
	}
	return slices.Sorted(maps.Keys(k.isNamed)), isComplete, err
}

// census collects the result of [Search.Unattributed].
type census struct {
	search  *Search
	records map[string]checkedRecord
	rootOf  func(hawser.Version) string
	// isGraph is set for the roots of LangGraph threads. A listing returns a root before its subgraphs.
	isGraph map[string]bool
	isNamed map[string]bool
	// forks has the forks whose source has an attributed record.
	forks []fork
}

// fork is a copy of a thread's checkpoints that has existed since the given time.
type fork struct {
	root   string
	source layout.Thread
	since  time.Time
}

// recordOf returns the record of the server's thread that an agent belongs to by its name.
func (k *census) recordOf(name string) (checkedRecord, bool) {
	t, ok := layout.Of(name)
	record, exists := k.records[t.Root()]
	return record, ok && exists
}

// add checks the newest version of an agent that has existed since the given time.
func (k *census) add(v hawser.Version, since time.Time) {
	name, root := v.Agent.Name, k.rootOf(v)
	isSubgraph := v.ContentType == ContentType && k.isGraph[layout.Parent(name)]
	if root == "" || isSubgraph || IsBelow(name, layout.Threads) {
		return
	}
	if v.ContentType == ContentType {
		k.isGraph[name] = true
	}
	own, isServed := k.recordOf(name)
	source, hasSource := layout.OfTags(v.Tags)
	switch {
	case k.search.hasOtherValue(v.Tags) || k.search.hasAll(v.Tags):
		if isServed && own.verdict == isUnowned && (own.Live == nil || own.Deleted == nil) {
			delete(k.isNamed, own.Name)
		}
	case hasSource && !source.Contains(name):
		isSpared := isServed && own.verdict != isMatch && k.records[source.Root()].verdict == isMatch // see Forks
		if isSpared || !k.isAttributed(source) {
			k.isNamed[root] = true
		} else {
			k.forks = append(k.forks, fork{root: root, source: source, since: since})
		}
	case !isServed:
		k.isNamed[root] = true
	}
}

// isAttributed reports whether the record of a thread shows whose thread it is.
func (k *census) isAttributed(t layout.Thread) bool {
	record, exists := k.records[t.Root()]
	return exists && (record.verdict == isOther || record.verdict == isMatch)
}

// addOlderForks names the forks of earlier threads, about which the present record says nothing.
func (k *census) addOlderForks(ctx context.Context) error {
	older, err := filter(ctx, k.forks, func(ctx context.Context, f fork) (bool, error) {
		return precedes(ctx, k.search.Client, f.since, f.source)
	})
	for _, f := range older {
		k.isNamed[f.root] = true
	}
	return err
}

// addJoined names the threads whose history contains an earlier thread of the person. A forced undelete and
// a restore join the threads that had one id.
func (k *census) addJoined(ctx context.Context) error {
	var reused []string
	for name, record := range k.records {
		hasGap := record.Live != nil && record.Live.Versions < record.Live.Version.Number // a delete uses up a number
		if hasGap && record.verdict != isMatch && layout.Parent(name) == layout.Threads {
			reused = append(reused, name)
		}
	}
	joined, err := filter(ctx, reused, k.search.matchedEarlier)
	for _, name := range joined {
		k.isNamed[name] = true
	}
	return err
}

// matchedEarlier reports whether a version of a record has the tags, or had their values before a delete.
func (s *Search) matchedEarlier(ctx context.Context, name string) (bool, error) {
	precedesDelete := false
	for v, err := range s.Client.Agent(name).Versions(ctx, client.Limit(0)) {
		record := client.Checkpoint{Version: v}
		if err == nil && precedesDelete {
			record, err = s.Client.Agent(name).Restore(ctx, client.AtVersion(v.Number))
		}
		switch {
		case isHidden(err) || errors.Is(err, hawser.ErrVersionGone): // removed after the listing
		case err != nil:
			return false, err
		case s.verdictOn(record) <= isContested:
			return true, nil
		}
		precedesDelete = v.Parent == 0
	}
	return false, nil
}

// addDeleted checks the deleted agents that no record covers, and reports whether it has read all of them.
func (k *census) addDeleted(ctx context.Context, prefix string) (isComplete bool, _ error) {
	var names []string
	for d, err := range k.search.Client.DeletedAgents(ctx, prefix) {
		if err != nil {
			return false, err
		}
		own, isServed := k.recordOf(d.ID.Name)
		if !IsBelow(d.ID.Name, layout.ServerPrefix) && (!isServed || own.verdict == isUnowned) {
			names = append(names, d.ID.Name)
		}
		if len(names) > maxDeletedRead {
			break
		}
	}
	versions, err := collect(ctx, names, func(ctx context.Context, name string) ([]hawser.Version, error) {
		last, err := k.search.Client.Agent(name).RestoreDeleted(ctx)
		if isHidden(err) {
			return nil, nil
		}
		return []hawser.Version{last.Version}, err
	})
	for _, v := range versions {
		k.add(v, v.CreatedAt)
	}
	return len(names) <= maxDeletedRead, err
}
