// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

// order checks that policies, floors and agents are sorted, and that access items precede them.
type order struct {
	stage itemType // type of the last policy, floor or agent
	last  string   // key of that item
}

func (o *order) take(item Item) error {
	var k string
	switch item := item.(type) {
	case *Policy:
		k = item.Namespace + "\x00" + item.Prefix
	case *Floor:
		k = item.Namespace
	case *Agent:
		k = key(item.ID)
	case *Token, *Rule, *Enforcement:
		if o.stage != 0 {
			return corruptItem("a %s comes after a %s", item.itemType(), o.stage)
		}
		return nil
	default:
		return nil
	}
	t := item.itemType()
	if t < o.stage || t == o.stage && k <= o.last {
		return corruptItem("a %s, %q, comes too late", t, k)
	}
	o.stage, o.last = t, k
	return nil
}
