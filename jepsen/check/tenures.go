// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// tenure is one claim of an agent, from its grant to its end in log order. It holds the first
// observation of each event.
type tenure struct {
	granted history.Op
	// ended has revision 0 if no watcher saw the claim end.
	ended history.Op
}

// over reports whether the claim ended before revision.
func (t *tenure) over(revision uint64) bool {
	return t.ended.Revision != 0 && t.ended.Revision < revision
}

// has reports whether the claim was held at revision.
func (t *tenure) has(revision uint64) bool {
	return t.granted.Revision < revision && (t.ended.Revision == 0 || revision < t.ended.Revision)
}

// tenures lists the claims of each agent, in order.
type tenures map[string][]tenure

func tenuresOf(ops []history.Op) tenures {
	known := map[grant]*tenure{}
	for _, op := range ops {
		if op.Kind != history.Granted && op.Kind != history.Ended {
			continue
		}
		at := grant{op.Agent, op.Epoch}
		if known[at] == nil {
			known[at] = &tenure{}
		}
		seen := &known[at].granted
		if op.Kind == history.Ended {
			seen = &known[at].ended
		}
		if seen.Revision == 0 || op.Call < seen.Call {
			*seen = op
		}
	}
	all := tenures{}
	for at, t := range known {
		if t.granted.Revision != 0 {
			all[at.agent] = append(all[at.agent], *t)
		}
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b tenure) int { return cmp.Compare(a.granted.Revision, b.granted.Revision) })
	}
	return all
}

// of returns the claim with the given epoch, or nil if no watcher saw it.
func (t tenures) of(agent string, epoch uint64) *tenure {
	list := t[agent]
	if i := slices.IndexFunc(list, func(one tenure) bool { return one.granted.Epoch == epoch }); i >= 0 {
		return &list[i]
	}
	return nil
}

// before returns the last claim granted before revision, or nil.
func (t tenures) before(agent string, revision uint64) (last *tenure) {
	for i, one := range t[agent] {
		if one.granted.Revision < revision {
			last = &t[agent][i]
		}
	}
	return last
}

// endedBy returns the index of the claim whose end reason matches op, or -1.
func (t tenures) endedBy(op history.Op) int {
	return slices.IndexFunc(t[op.Agent], func(one tenure) bool { return one.ended.Reason == reasonOf(op) })
}

// notBefore returns a lower bound for the time of a revision: the latest call time of an operation
// that received an earlier revision.
func notBefore(ops []history.Op, revision uint64) (last time.Duration) {
	for _, op := range ops {
		if op.Outcome == history.OK && op.Revision != 0 && op.Revision < revision && !op.Stale {
			last = max(last, op.Call)
		}
	}
	return last
}
