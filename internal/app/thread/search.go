// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// Search finds the server's threads, crons and assistants whose metadata corresponds to tags of the
// form key=value. A query by tags misses many of them: the server hashes a value that is long or not
// ASCII, and has no tag for a number, for a temporary thread, or for the values beyond a limit.
// A thread or cron whose metadata lacks a key is selected by the tags that it has inherited, which the server
// lists in the field "attribution".
//
// A Search remembers the records that it has read, so a repeated search reads only changed records.
type Search struct {
	Client *client.Client
	// Tags must be normalized.
	Tags []string

	verdicts sync.Map // from recordVersion to verdict
}

// recordVersion identifies the newest version of a live or deleted record.
type recordVersion struct {
	name      string
	number    uint64
	deletedAt time.Time
}

// verdict describes whether a record belongs to the person whom the tags identify.
type verdict int

// The verdict for several tags is the greatest of their verdicts.
const (
	isMatch     verdict = iota
	isContested         // the record has data of the person, but may be another person's
	isUnowned           // the metadata lacks the key
	isOther             // the metadata has another value
	isUnread            // the node has not returned the deleted record
)

// Findings is the result of a [Search].
type Findings struct {
	// Matches have all tags or values, which may be items of a list. Live is nil if only the deleted agent matches.
	Matches []Member
	// Unread names the deleted records that the node or the caller's role does not allow to read.
	Unread []string

	records map[string]checkedRecord // by name
}

// Find searches the records at or below prefix that the caller may list, optionally with the deleted records.
func (s *Search) Find(ctx context.Context, prefix string, includeDeleted bool) (f Findings, _ error) {
	f.records = map[string]checkedRecord{}
	for _, kind := range []string{layout.Threads, layout.Crons, layout.Assistants} {
		records, err := listServer(ctx, s.Client, kind, scope(includeDeleted))
		if err != nil {
			return f, err
		}
		checked, err := collect(ctx, slices.DeleteFunc(records, func(m Member) bool { return !IsBelow(m.Name, prefix) }), s.checkBoth)
		if err != nil {
			return f, err
		}
		for _, record := range checked {
			f.records[record.Name] = record
			switch record.verdict {
			case isMatch:
				f.Matches = append(f.Matches, record.Member)
			case isUnread:
				f.Unread = append(f.Unread, record.Name)
			case isContested, isUnowned, isOther:
			}
		}
	}
	slices.SortFunc(f.Matches, byName)
	slices.Sort(f.Unread)
	return f, nil
}

// checkedRecord is a record with the verdict on it.
type checkedRecord struct {
	Member
	verdict verdict
}

// checkBoth checks the live record of m, and then the deleted record if the live one does not match.
func (s *Search) checkBoth(ctx context.Context, m Member) ([]checkedRecord, error) {
	v, err := s.check(ctx, m)
	if err == nil && v != isMatch && m.Live != nil && m.Deleted != nil {
		var deleted verdict
		if deleted, err = s.check(ctx, Member{Name: m.Name, Deleted: m.Deleted}); deleted == isMatch {
			m.Live = nil
		}
		v = min(v, deleted)
	}
	return []checkedRecord{{m, v}}, err
}

// Matches reports whether a live agent has all tags, or is a record of the server with their values.
func (s *Search) Matches(ctx context.Context, a hawser.Agent) (bool, error) {
	if s.hasAll(a.Version.Tags) {
		return true, nil
	}
	kind := layout.Parent(a.ID.Name)
	if !slices.Contains([]string{layout.Threads, layout.Crons, layout.Assistants}, kind) {
		return false, nil
	}
	v, err := s.check(ctx, Member{Name: a.ID.Name, Live: &a})
	return v == isMatch, err
}

// check returns the verdict on the live record of m, or on the deleted record if m has no live one.
func (s *Search) check(ctx context.Context, m Member) (verdict, error) {
	key := recordVersion{name: m.Name}
	if m.Live == nil {
		key.deletedAt = m.Deleted.DeletedAt
	} else if key.number = m.Live.Version.Number; s.hasOtherValue(m.Live.Version.Tags) && !mayInherit(m.Live.Version.Tags) {
		return isOther, nil
	}
	if known, ok := s.verdicts.Load(key); ok {
		return known.(verdict), nil //nolint:forcetypeassert // the map contains only verdicts
	}
	record, err := readRecord(ctx, s.Client, m)
	switch {
	case isHidden(err) && m.Live == nil:
		return s.checkUnread(ctx, m.Name)
	case errors.Is(err, hawser.ErrNotFound): // deleted after the listing
		return s.checkDeleted(ctx, m.Name)
	case err != nil:
		return isUnread, err
	}
	v := s.verdictOn(record)
	s.verdicts.Store(key, v)
	return v, nil
}

func readRecord(ctx context.Context, c *client.Client, m Member) (client.Checkpoint, error) {
	if m.Live == nil {
		return c.Agent(m.Name).RestoreDeleted(ctx)
	}
	return c.Agent(m.Name).Restore(ctx, client.WithoutMessages())
}

// checkDeleted returns the verdict on a record that was deleted after it was listed.
func (s *Search) checkDeleted(ctx context.Context, name string) (verdict, error) {
	record, err := s.Client.Agent(name).RestoreDeleted(ctx)
	if isHidden(err) {
		return s.checkUnread(ctx, name)
	}
	if err != nil {
		return isUnread, err
	}
	return s.verdictOn(record), nil
}

// checkUnread returns isUnread, unless a record could not be read because it no longer exists.
func (s *Search) checkUnread(ctx context.Context, name string) (verdict, error) {
	found, err := listBelow(ctx, s.Client, name, withTrash)
	if err == nil && len(found) == 0 {
		return isOther, nil
	}
	return isUnread, err
}

// mayInherit reports whether a record with these tags may have the field "attribution". The tags of a
// partial record have no space for the mark.
func mayInherit(tags []string) bool {
	return slices.Contains(tags, "inherits") || slices.Contains(tags, "partial")
}

// hasAll reports whether tags contains all tags of the search.
func (s *Search) hasAll(tags []string) bool {
	return !slices.ContainsFunc(s.Tags, func(tag string) bool { return !slices.Contains(tags, tag) })
}

// hasOtherValue reports whether a record's tags show another value for one of the keys.
func (s *Search) hasOtherValue(tags []string) bool {
	return slices.ContainsFunc(s.Tags, func(tag string) bool { return contradicts(tags, tag) })
}

// contradicts reports whether tags has only other values for the key of tag.
func contradicts(tags []string, tag string) bool {
	key, _, ok := strings.Cut(tag, "=")
	return ok && !slices.Contains(tags, tag) && slices.ContainsFunc(tags, func(other string) bool {
		value, hasKey := strings.CutPrefix(other, key+"=")
		return hasKey && !strings.Contains(value, "=") // the tag a=b=c may have the key a=b
	})
}

func (s *Search) verdictOn(record client.Checkpoint) (v verdict) {
	var fields struct {
		Metadata     map[string]json.RawMessage
		Attribution  []string
		Contributors []string
		RunTags      []string `json:"run_tags"`
	}
	_ = json.Unmarshal(record.State, &fields) // a state that is not a record has no metadata
	contributed := slices.Concat(fields.Contributors, fields.RunTags)
	isAssistant := layout.Parent(record.Version.Agent.Name) == layout.Assistants
	for _, tag := range s.Tags {
		if slices.Contains(record.Version.Tags, tag) {
			continue
		}
		own := verdictOnValue(fields.Metadata, tag)
		onTag := withInherited(own, fields.Attribution, tag)
		if isAssistant && own != isMatch { // other persons may use an assistant that the person's run has created
			onTag = max(onTag, isContested)
		}
		if slices.Contains(contributed, tag) { // the person's run has only written to the thread
			onTag = min(onTag, isContested)
		}
		v = max(v, onTag)
	}
	return v
}

// withInherited combines the verdict on a record's own metadata with the tags that the record has inherited.
func withInherited(own verdict, inherited []string, tag string) verdict {
	switch isInherited := slices.Contains(inherited, tag); {
	case own == isUnowned && isInherited:
		return isMatch
	case own == isUnowned && contradicts(inherited, tag):
		return isOther
	case own == isOther && isInherited:
		return isContested
	}
	return own
}

func verdictOnValue(metadata map[string]json.RawMessage, tag string) verdict {
	key, wanted, ok := strings.Cut(tag, "=")
	isWanted := func(value json.RawMessage) bool {
		text := string(value)
		_ = json.Unmarshal(value, &text) // a number keeps its JSON text
		return hawser.Normalize(text) == wanted
	}
	var list []json.RawMessage
	switch value := metadata[key]; {
	case !ok || value == nil || string(value) == "null":
		return isUnowned
	case isWanted(value), json.Unmarshal(value, &list) == nil && slices.ContainsFunc(list, isWanted):
		return isMatch
	}
	return isOther
}

// serverOnly lists the prefixes of the parts that distinguish a thread of the server from a saver's thread.
var serverOnly = []string{layout.Work, layout.Runs, layout.LargeEvents}

// Orphans returns the roots of the server's threads that have parts but no record, not even in the
// trash. A purge by release 0.4.0 leaves such parts, and nothing links them to a person.
func Orphans(ctx context.Context, c *client.Client) ([]string, error) {
	var roots []string
	isMissing := map[string]bool{}
	for _, prefix := range slices.Concat(serverOnly, []string{layout.Threads}) { // the records are last, because a new thread has its record first
		members, err := listServer(ctx, c, prefix, withTrash)
		if err != nil {
			return nil, err
		}
		for _, m := range members {
			if t, ok := layout.Of(m.Name); ok {
				isMissing[t.Root()] = prefix != layout.Threads
			}
		}
	}
	for root, isCandidate := range isMissing {
		if !isCandidate {
			continue
		}
		if isOrphan, err := IsOrphan(ctx, c, root); err != nil {
			return nil, err
		} else if isOrphan {
			roots = append(roots, root)
		}
	}
	slices.Sort(roots)
	return roots, nil
}

// IsOrphan reports whether the server's thread with this root has parts but no record.
func IsOrphan(ctx context.Context, c *client.Client, root string) (bool, error) {
	members, err := Members(ctx, c, root)
	if errors.Is(err, hawser.ErrPermissionDenied) {
		return false, nil
	}
	return len(members) > 0 && members[0].Name != root, err
}

// StoreAgents returns the agents of LangGraph's store, one for each of its namespaces. They have no tags.
func StoreAgents(ctx context.Context, c *client.Client) ([]string, error) {
	members, err := listServer(ctx, c, layout.Store, withTrash)
	return Names(members), err
}

// listServer is like listBelow, but returns no agents if the caller may read none of them.
func listServer(ctx context.Context, c *client.Client, prefix string, s scope, options ...client.ListOption) ([]Member, error) {
	members, err := listBelow(ctx, c, prefix, s, options...)
	if errors.Is(err, hawser.ErrPermissionDenied) {
		return nil, nil
	}
	return members, err
}

// IsBelow reports whether a name starts with the whole segments of prefix, which may be empty.
func IsBelow(name, prefix string) bool {
	prefix = strings.TrimSuffix(prefix, "/")
	return prefix == "" || name == prefix || strings.HasPrefix(name, prefix+"/")
}
