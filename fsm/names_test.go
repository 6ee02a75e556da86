// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

// A name with a zero-width joiner can be stored only once every member accepts calls for it.
func TestLevelOf_NamesWithJoiners(t *testing.T) {
	for name, level := range map[string]uint32{"crew/a": table.Level1, "\u0646\u200c\u0646": table.Level2, "\U0001f469\u200d\U0001f4bb": table.Level2} {
		id := hawser.AgentID{Namespace: "n", Name: name}
		for _, c := range []Command{&history.Save{Agent: id}, &history.SaveAll{Saves: []*history.Save{{}, {Agent: id}}}, &history.Fork{Agent: id}, &claim.Acquire{Resource: hawser.Resource{Name: id}}} {
			if got := LevelOf(c); got != level {
				t.Errorf("%T of %+q has level %d", c, name, got)
			}
		}
	}
}
