// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"strings"

	"github.com/hawserdb/hawser"
)

// Selection is a set of names. An empty Namespace selects all namespaces. Otherwise the selection
// contains the name Root, unless Root is empty, and all names that start with Below.
type Selection struct{ Namespace, Root, Below string }

// Select selects the names under prefix in a namespace, or all names if namespace is empty. The
// prefix matches whole segments: "crew" matches crew and crew/a but not crewman, "crew/" matches
// only crew/a, and an empty prefix matches all. The selection is filled in even if an error is
// returned.
func Select(namespace, prefix string) (Selection, error) {
	s := Selection{Namespace: namespace, Root: strings.TrimSuffix(prefix, "/")}
	var err error
	if namespace != "" && !ValidPart(namespace) || prefix != "" && (namespace == "" || !ValidPart(s.Root)) {
		err = Invalid("export", "invalid name, or a prefix without a namespace")
	}
	if prefix != "" {
		s.Below = s.Root + "/"
	}
	if s.Below == prefix {
		s.Root = ""
	}
	return s, err
}

// Contains reports whether s contains a name of its namespace.
func (s Selection) Contains(name string) bool {
	return s.Root != "" && name == s.Root || strings.HasPrefix(name, s.Below)
}

// Each calls scan, in order, with each key range [lower, upper) that holds the selected names
// greater than after. key converts a name to its key.
func (s Selection) Each(after string, key func(name string) []byte, scan func(lower, upper []byte) error) error {
	if s.Root != "" && after < s.Root {
		if err := scan(key(s.Root), append(key(s.Root), 0)); err != nil {
			return err
		}
	}
	lower := key(s.Below)
	upper := KeyAfter(lower)
	if after != "" && after >= s.Below {
		lower = append(key(after), 0)
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	return scan(lower, upper)
}

// Within calls scan with each key range [lower, upper) that holds the selected names, and any
// longer keys that begin with those names. prefix is the first byte of the keys. Keys that consist
// of only a namespace are included only if all namespaces are selected.
func (s Selection) Within(prefix byte, scan func(lower, upper []byte) error) error {
	if s.Namespace == "" {
		return scan([]byte{prefix}, []byte{prefix + 1})
	}
	key := func(name string) []byte {
		return AgentKey(nil, prefix, hawser.AgentID{Namespace: s.Namespace, Name: name})
	}
	if s.Root != "" {
		if err := scan(key(s.Root), KeyAfter(append(key(s.Root), 0))); err != nil {
			return err
		}
	}
	return scan(key(s.Below), KeyAfter(key(s.Below)))
}

// Page returns the page size for a requested limit, applying the default and the maximum.
func Page(limit int) int {
	if limit <= 0 {
		return hawser.DefaultPage
	}
	return min(limit, hawser.MaxPage)
}
