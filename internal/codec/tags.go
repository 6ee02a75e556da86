// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// These values are part of feature level 5 and of the archive format, and must not change.
const (
	maxTags     = 16
	maxTagBytes = 117
	maxOrder    = 1<<53 - 1
	// tagsLabel is the label in which an archive stores the tags of a version. No release accepts a
	// control character in a label, so no user's label has this key.
	tagsLabel = "\x00tags"
)

// These values are part of feature level 11 and of the archive format, and must not change.
const (
	maxLostTags = 64
	// ManyLost is the only entry of [Tags].Lost if that list would exceed its limit.
	ManyLost = "\x00"
	// lostLabel is like tagsLabel for [Tags].Lost.
	lostLabel = "\x00lost"
)

// Tags is the stored form of an agent's tags. The zero value means no tags.
type Tags struct {
	// List is sorted, has no duplicates, and is never modified.
	List []string
	// Order sorts the agent in the results of a query. 0 selects the agent's creation time.
	Order uint64
	// Lost lists the tags that a rollback or a restore has removed, and that the agent has not
	// regained. It is sorted like List, and is stored from feature level 11 on.
	Lost []string
}

// Fields encodes or decodes t, except for Lost.
func (t *Tags) Fields(f *Fields) {
	for i := range Items(f, 1, &t.List) {
		f.String(&t.List[i])
	}
	f.Uint(&t.Order)
}

// SavedOver returns the tags of an agent after a save replaces current with t.
func (t *Tags) SavedOver(current Tags) Tags { return t.losing(current.Lost) }

// RestoredOver returns the tags of an agent that has current, and returns to a version that had t.
func (t *Tags) RestoredOver(current Tags) Tags {
	return t.losing(slices.Concat(t.Lost, current.Lost, current.List))
}

// losing returns t with the candidates that it lacks as its lost tags.
func (t *Tags) losing(candidates []string) Tags {
	lost := slices.Compact(slices.Sorted(slices.Values(Without(candidates, t.List))))
	if len(lost) > maxLostTags || slices.Contains(lost, ManyLost) {
		lost = []string{ManyLost}
	}
	return Tags{List: t.List, Order: t.Order, Lost: lost}
}

// Without returns the tags that are not in others. It modifies neither list.
func Without(tags, others []string) []string {
	return slices.DeleteFunc(slices.Clone(tags), func(tag string) bool { return slices.Contains(others, tag) })
}

// IsEmpty reports whether List is empty.
func (t *Tags) IsEmpty() bool { return len(t.List) == 0 }

// IsValid reports whether t may be stored. It uses no Unicode tables, which may differ between nodes.
func (t *Tags) IsValid() bool {
	hasValidOrder := t.Order <= maxOrder && (t.Order == 0 || !t.IsEmpty())
	return hasValidOrder && isTagList(t.List, maxTags) && isTagList(t.Lost, maxLostTags)
}

func isTagList(tags []string, limit int) bool {
	last := ""
	for _, tag := range tags {
		if tag <= last || len(tag) > maxTagBytes || strings.Contains(tag, "\n") || !utf8.ValidString(tag) {
			return false
		}
		last = tag
	}
	return len(tags) <= limit
}

// PackTags returns the labels that an archive stores for a version with the given labels and tags.
// It does not modify labels.
func PackTags(labels map[string]string, t Tags) map[string]string {
	if t.IsEmpty() && len(t.Lost) == 0 {
		return labels
	}
	packed := make(map[string]string, len(labels)+2)
	maps.Copy(packed, labels)
	if !t.IsEmpty() {
		packed[tagsLabel] = strconv.FormatUint(t.Order, 10) + "\n" + strings.Join(t.List, "\n")
	}
	if len(t.Lost) > 0 {
		packed[lostLabel] = strings.Join(t.Lost, "\n")
	}
	return packed
}

// UnpackTags is the inverse of [PackTags]. It may modify packed. A value that PackTags cannot have
// written stays a label, as it does for the readers of earlier releases.
func UnpackTags(packed map[string]string) (map[string]string, Tags) {
	labels, t := unpackList(packed)
	value, ok := labels[lostLabel]
	if !ok {
		return labels, t
	}
	lost := strings.SplitN(value, "\n", maxLostTags+1)
	if !isTagList(lost, maxLostTags) {
		return labels, t
	}
	t.Lost = lost
	if delete(labels, lostLabel); len(labels) == 0 {
		return nil, t
	}
	return labels, t
}

func unpackList(packed map[string]string) (map[string]string, Tags) {
	number, list, ok := strings.Cut(packed[tagsLabel], "\n")
	if !ok {
		return packed, Tags{}
	}
	order, err := strconv.ParseUint(number, 10, 64)
	t := Tags{List: strings.SplitN(list, "\n", maxTags+1), Order: order}
	if err != nil || strconv.FormatUint(order, 10) != number || !t.IsValid() {
		return packed, Tags{}
	}
	if delete(packed, tagsLabel); len(packed) == 0 {
		return nil, t
	}
	return packed, t
}
