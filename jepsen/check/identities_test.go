// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/jepsen/history"
)

// by marks op as a call that the identity "i" made to node.
func by(node string, op history.Op) history.Op {
	op.As, op.Node = "i", node
	return op
}

func stale(led bool, op history.Op) history.Op {
	op.Stale, op.Led = true, led
	return op
}

func forbidden(code hawser.Code, op history.Op) history.Op {
	op.Outcome, op.Version, op.Revision, op.Code = history.Failed, 0, 0, code
	return op
}

// Claim: the checker accepts operations while the identity has permission and for two seconds after
// a revocation. It also accepts stale reads at a node without a leader. It reports any other
// unauthorized operation, and any denial of an authorized operation.
func TestIdentities(t *testing.T) {
	testutil.Medium(t)
	right := func(kind history.Kind, revision uint64) history.Op {
		return history.Op{Kind: kind, As: "i", Revision: revision}
	}
	no := hawser.CodePermissionDenied
	base := []history.Op{
		at(0, 1, right(history.Grant, 1)), at(2, 2, by("n1", save("x", 2))),
		at(10, 11, right(history.Revoke, 10)), at(14, 14, by("n1", forbidden(no, save("y", 0)))),
	}
	final := Final{"n1": {"a": {{Value: "x"}, {Value: "done"}}}}
	for name, tt := range map[string]struct {
		ops  []history.Op
		want string
	}{
		"as it is to be":                         {nil, ""},
		"saved soon after":                       {[]history.Op{at(13, 14, by("n1", save("z", 11)))}, ""},
		"saved later":                            {[]history.Op{at(14, 15, by("n1", save("z", 11)))}, "an unauthorized call succeeded"},
		"saved later, and never told":            {[]history.Op{at(14, 15, by("n1", unknown(save("done", 0))))}, "an unauthorized call succeeded"},
		"not saved, and never told":              {[]history.Op{at(14, 15, by("n1", unknown(save("lost", 0))))}, ""},
		"read later":                             {[]history.Op{at(14, 15, by("n1", restore("x", 2)))}, "an unauthorized call succeeded"},
		"read later by who got it back":          {[]history.Op{at(20, 21, right(history.Grant, 12)), at(22, 23, by("n1", restore("x", 2)))}, ""},
		"read while it may be getting it":        {[]history.Op{at(15, 20, right(history.Grant, 12)), at(14, 16, by("n1", restore("x", 2)))}, ""},
		"nothing was there to read":              {[]history.Op{at(14, 15, by("n2", restore("", 0)))}, ""},
		"an old read without a leader":           {[]history.Op{at(14, 15, by("n2", stale(false, restore("x", 2))))}, ""},
		"the leader came while it read":          {[]history.Op{at(14, 15, by("n2", stale(true, restore("x", 2))))}, ""},
		"a new read without a leader":            {[]history.Op{at(14, 15, by("n2", stale(false, restore("x", 11))))}, "knew of the revocation"},
		"an old read with a leader":              {[]history.Op{at(18, 18, by("n2", stale(true, restore("x", 2)))), at(19, 19, by("n2", stale(true, restore("x", 2)))), at(20, 20, by("n2", stale(true, restore("x", 2))))}, "had a leader"},
		"a leader that it had before":            {[]history.Op{at(15, 15, by("n2", stale(true, restore("x", 2)))), at(16, 16, by("n2", stale(true, restore("x", 2)))), at(19, 20, by("n2", stale(false, restore("x", 2))))}, ""},
		"an old read by a node that stood still": {[]history.Op{at(14, 14, history.Op{Kind: history.Begun, Node: "n2"}), at(14, 15, by("n2", stale(false, restore("x", 2))))}, "been paused"},
		"an old read by one that went on before": {[]history.Op{at(12, 12, history.Op{Kind: history.Begun, Node: "n2"}), at(14, 15, by("n2", stale(false, restore("x", 2))))}, ""},
		"told of what was before":                {[]history.Op{at(15, 15, by("n1", history.Op{Kind: history.Saw, Revision: 2}))}, ""},
		"told of what came after":                {[]history.Op{at(14, 15, save("done", 12)), at(16, 16, by("n1", history.Op{Kind: history.Saw, Revision: 12}))}, "an unauthorized call succeeded"},
		"refused though it has the right":        {[]history.Op{at(3, 4, by("n1", forbidden(no, save("z", 0))))}, "an authorized call was denied"},
		"not known though it has the right":      {[]history.Op{at(3, 4, by("n1", forbidden(hawser.CodeUnauthenticated, restore("", 0))))}, "an authorized call was denied"},
		"refused before it has the right":        {[]history.Op{at(0, 4, by("n1", forbidden(no, save("z", 0))))}, ""},
		"refused while it may be losing it":      {[]history.Op{at(9, 10, by("n1", forbidden(no, save("z", 0))))}, ""},
		"no answer though it has the right":      {[]history.Op{at(3, 4, by("n1", forbidden(hawser.CodeUnavailable, save("z", 0))))}, ""},
	} {
		v := Identities(slices.Concat(base, tt.ops), final)
		if text := strings.Join(v.Violations, "\n"); v.Checked == 0 || v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
	for name, ops := range map[string][]history.Op{"nobody was refused": base[:3], "nobody did anything": base[2:]} {
		if v := Identities(ops, final); v.Good() {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
