// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: an archive at revision 2 contains exactly the versions that existed then.
func TestArchives(t *testing.T) {
	op := history.Op{Kind: history.Archive, Value: "n", Revision: 2, Outcome: history.OK}
	interrupted := op
	interrupted.Outcome = history.Failed
	later := Chain{{Value: "w", Revision: 3}}
	claimed, changed := chain("x", "y"), chain("x", "z")
	claimed[1].Epoch = 1
	for name, tt := range map[string]struct {
		op    history.Op
		holds map[string]Chain
		want  string
	}{
		"exactly":             {op, map[string]Chain{"a": chain("x", "y")}, ""},
		"the newest left out": {op, map[string]Chain{"a": chain("x")}, "as version 2 of agent a"},
		"the first left out":  {op, map[string]Chain{"a": {{}, chain("x", "y")[1]}}, "as version 1 of agent a"},
		"one of later":        {op, map[string]Chain{"a": chain("x", "y", "z")}, "as version 3 of agent a"},
		"an agent of later":   {op, map[string]Chain{"a": chain("x", "y"), "b": later}, "as version 1 of agent b"},
		"an agent left out":   {op, map[string]Chain{}, "as version 1 of agent a"},
		"an agent made up":    {op, map[string]Chain{"a": chain("x", "y"), "c": later}, "has no agent c"},
		"another content":     {op, map[string]Chain{"a": changed}, "as version 2 of agent a"},
		"another owner":       {op, map[string]Chain{"a": claimed}, "as version 2 of agent a"},
		"damaged":             {op, nil, "not a valid archive"},
		"none":                {interrupted, nil, "checked: 0"},
	} {
		made := map[string]map[string]Chain{}
		if tt.holds != nil {
			made["n"] = tt.holds
		}
		v := Archives([]history.Op{tt.op}, made, Final{"n1": {"a": chain("x", "y", "z"), "b": later}})
		if text := fmt.Sprintf("%s\nchecked: %d", strings.Join(v.Violations, "\n"), v.Checked); v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// Claim: a restore from an archive creates the archived version under the reported number, and a
// refused restore creates nothing.
func TestUnarchived(t *testing.T) {
	restored := func(outcome history.Outcome, agent string, number, expect, version uint64) history.Op {
		return history.Op{
			Kind: history.Unarchive, Agent: agent, Agents: []string{"a"}, Number: number, Expect: &expect,
			Version: version, Revision: version, Outcome: outcome,
		}
	}
	final := Final{"n1": {"a": chain("x", "y", "x"), "copy": chain("y")}}
	for name, tt := range map[string]struct {
		op   history.Op
		want string
	}{
		"on top":                   {restored(history.OK, "a", 1, 2, 3), ""},
		"as a new agent":           {restored(history.OK, "copy", 2, 0, 1), ""},
		"another content":          {restored(history.OK, "copy", 1, 0, 1), "as version 1 of the restored agent"},
		"lost":                     {restored(history.OK, "gone", 1, 0, 1), "as version 1 of the restored agent"},
		"on top of a newer one":    {restored(history.OK, "a", 1, 1, 3), "does not follow version 1"},
		"refused and made":         {restored(history.Failed, "copy", 2, 0, 0), "from a rejected restore"},
		"unknown, another content": {restored(history.Unknown, "copy", 1, 0, 0), "as version 1 of the restored agent"},
		"unknown, and not made":    {restored(history.Unknown, "gone", 1, 0, 0), "checked: 0"},
		"a conflict":               {restored(history.Failed, "a", 1, 1, 0), "checked: 0"},
		"none":                     {history.Op{Kind: history.Save, Outcome: history.OK}, "checked: 0"},
	} {
		v := Unarchived([]history.Op{tt.op}, final)
		if text := fmt.Sprintf("%s\nchecked: %d", strings.Join(v.Violations, "\n"), v.Checked); v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
