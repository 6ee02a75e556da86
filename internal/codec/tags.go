// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"maps"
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

// Tags is the stored form of an agent's tags. The zero value means no tags.
type Tags struct {
	// List is sorted, has no duplicates, and is never modified.
	List []string
	// Order sorts the agent in the results of a query. 0 selects the agent's creation time.
	Order uint64
}

// Fields encodes or decodes t.
func (t *Tags) Fields(f *Fields) {
	for i := range Items(f, 1, &t.List) {
		f.String(&t.List[i])
	}
	f.Uint(&t.Order)
}

// IsEmpty reports whether there are no tags.
func (t *Tags) IsEmpty() bool { return len(t.List) == 0 }

// IsValid reports whether t may be stored. It uses no Unicode tables, which may differ between nodes.
func (t *Tags) IsValid() bool {
	last := ""
	for _, tag := range t.List {
		if tag <= last || len(tag) > maxTagBytes || strings.Contains(tag, "\n") || !utf8.ValidString(tag) {
			return false
		}
		last = tag
	}
	return len(t.List) <= maxTags && t.Order <= maxOrder && (t.Order == 0 || !t.IsEmpty())
}

// PackTags returns the labels that an archive stores for a version with the given labels and tags.
// It does not modify labels.
func PackTags(labels map[string]string, t Tags) map[string]string {
	if t.IsEmpty() {
		return labels
	}
	packed := make(map[string]string, len(labels)+1)
	maps.Copy(packed, labels)
	packed[tagsLabel] = strconv.FormatUint(t.Order, 10) + "\n" + strings.Join(t.List, "\n")
	return packed
}

// UnpackTags is the inverse of [PackTags]. It may modify packed. A value that PackTags cannot have
// written stays a label, as it does for the readers of earlier releases.
func UnpackTags(packed map[string]string) (map[string]string, Tags) {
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
