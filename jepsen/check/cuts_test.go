// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: Cuts accepts exactly the histories that docs/several-agents.md allows. Method: agents a
// and b form a group that is saved, cut, saved again and rolled back.
func TestCuts(t *testing.T) {
	group := func(kind history.Kind, value string, revision uint64, numbers ...uint64) history.Op {
		return history.Op{
			Kind: kind, Agent: "g", Agents: []string{"a", "b"}, Value: value, Revision: revision, Numbers: numbers, Outcome: history.OK,
		}
	}
	unanswered := func(op history.Op) history.Op {
		op.Outcome, op.Revision, op.Numbers = history.Unknown, 0, nil
		return op
	}
	x, y := group(history.SaveAll, "x", 1, 1, 1), group(history.SaveAll, "y", 3, 2, 2)
	cut, back := group(history.Cut, "c", 2, 1, 1), group(history.RollbackTo, "c", 4, 3, 3)
	ops := []history.Op{x, cut, y, back, group(history.Heads, "", 0, 3, 3), group(history.ShowCut, "c", 2, 1, 1)}
	instead := func(i int, op history.Op) []history.Op {
		changed := slices.Clone(ops)
		changed[i] = op
		return changed
	}
	refused := y
	refused.Outcome = history.Failed
	good := chain("x", "y", "x")
	good[1].Revision, good[2].Revision = 3, 4
	moved := slices.Clone(good)
	moved[2].Revision = 5
	wrong := slices.Clone(good)
	wrong[2].Value = "y"
	twice := append(slices.Clone(good), Version{Value: "x", Revision: 6})
	both := append(slices.Clone(good), Version{Value: "y", Revision: 6})
	made := append(slices.Clone(good), Version{Value: "z", Revision: 6})
	for name, tt := range map[string]struct {
		ops  []history.Op
		a, b Chain
		want string
	}{
		"as told":                {ops, good, good, ""},
		"save unknown":           {instead(2, unanswered(y)), good, good, ""},
		"rollback unknown":       {instead(3, unanswered(back)), good, good, ""},
		"rollback not done":      {instead(3, unanswered(back)), good[:2], good[:2], ""},
		"cut unknown":            {append(instead(1, unanswered(cut))[:5:5], unanswered(back)), twice, twice, ""},
		"two cuts, one unknown":  {[]history.Op{x, cut, y, unanswered(group(history.RollbackTo, "d", 0)), unanswered(back)}, both, both, ""},
		"half saved":             {instead(2, unanswered(y)), good[:2], good[:1], "but of agent b as \"\""},
		"two revisions":          {ops, good, moved, "at revision 4, but of agent b"},
		"rolled back to another": {ops, wrong, wrong, "expected \"x\""},
		"one rolled back":        {instead(3, unanswered(back)), good, good[:2], "but of agent b"},
		"one to another":         {instead(3, unanswered(back)), good, wrong, "but of agent b"},
		"done twice":             {ops, twice, twice, "without a rollback"},
		"done twice, unknown":    {instead(3, unanswered(back)), twice, twice, "without a rollback"},
		"made up":                {ops, made, made, "no client saved"},
		"refused":                {instead(2, refused), good, good, "from a rejected save"},
		"lost":                   {ops, good[:2], good[:2], "expected \"x\""},
		"cut of later":           {instead(1, group(history.Cut, "c", 2, 1, 2)), good, good, "has revision 3"},
		"cut of before":          {instead(1, group(history.Cut, "c", 3, 1, 1)), good, good, "the next version has 3"},
		"cut changes":            {instead(5, group(history.ShowCut, "c", 3, 2, 2)), good, good, "a cut changed"},
		"read in part":           {instead(4, group(history.Heads, "", 0, 3, 2)), good, good, "saved together"},
	} {
		v := Cuts(tt.ops, Final{"n1": {"a": tt.a, "b": tt.b}})
		if text := strings.Join(v.Violations, "\n"); v.Checked == 0 || v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
