// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// saveNumber returns the save that creates a version of an agent.
func saveNumber(id hawser.AgentID, number uint64) *history.Save {
	s := newSave(id, fmt.Sprint("state ", number), fmt.Sprint("save ", number))
	s.Request.Seen = number - 1
	return s
}

// Claim: an agent fits into an archive although over 1,024 earlier agents, its forks, hold its contents.
// A chain and a purge of some forks keep it whole.
func TestArchive_SourceOfManyForks(t *testing.T) {
	const forks = 1100
	m, source := newLogMachine(t, fsm.MaxLevel), agentID("source")
	var commands []fsm.Command
	for n := uint64(1); n <= forks; n++ {
		name := fmt.Sprint("fork-", n)
		commands = append(commands, saveNumber(source, n), newSave(agentID(name+"-neighbor"), name, name), &history.Fork{
			Agent: agentID(name), Source: source, Request: history.Request{Nonce: nonce(name)},
		})
	}
	m.at(1, commands...)
	full := fullBackup(t, m.m)
	m.at(2, saveNumber(source, forks+1))
	merged := replayed(t, full, [][]byte{incrementSince(t, m.m, full.Header().Position)}, increment.Selection{Namespace: "default", Prefix: "source"})
	var purged bytes.Buffer
	must(full.Without(t.Context(), &purged, func(id hawser.AgentID) bool { return strings.HasSuffix(id.Name, "7") }))
	for name, a := range map[string]*snapshot.Archive{"full": full, "merged": merged, "purged": opened(t, purged.Bytes())} {
		if err := must(a.Verify(t.Context(), nil)).Err(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := a.History(must(a.Agent(source))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Claim: an agent can be restored although an undelete has given it more pins than a caller can set.
func TestArchive_PinsOfJoinedHistories(t *testing.T) {
	m, id := newLogMachine(t, fsm.MaxLevel), agentID("pinned")
	var commands []fsm.Command
	pin := func(n uint64) {
		commands = append(commands, saveNumber(id, n), &history.Pin{Agent: id, Number: n, Pinned: true})
	}
	for n := uint64(1); n <= hawser.MaxPins; n++ {
		pin(n)
	}
	commands = append(commands, &history.Delete{Agent: id, Keep: true, Request: history.Request{Nonce: nonce("delete"), Seen: hawser.MaxPins}})
	pin(hawser.MaxPins + 2)
	m.at(1, append(commands, &history.Undelete{Agent: id})...)
	if pins := must(m.view().Tx().Agent(id)).Pins; pins != hawser.MaxPins+1 {
		t.Fatalf("the agent has %d pins, want %d", pins, hawser.MaxPins+1)
	}
	fsm.CheckStore(t, restore(t, m.m).m)
}
