// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// Claim: a rollback to the largest possible cut emits at most 1,000 events, even if every agent has
// an owner and transactions must be aborted. With one more transaction participant, the rollback is
// rejected and has no effect. Method: claim 250 agents, begin transactions of up to 64 agents until
// the limit is reached, and then add one participant.
func TestRollbackCut_EventsAreBounded(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	index := uint64(0)
	apply := func(commands ...fsm.Command) (results []table.Result) {
		t.Helper()
		index++
		out, err := m.Apply([]fsm.Entry{command(index, int64(index), commands...)})
		if err != nil {
			t.Fatal(err)
		}
		for _, res := range out[0].Results {
			if res.Err != nil && !errors.Is(res.Err, hawser.ErrRefused) {
				t.Fatal(res.Err)
			}
		}
		return out[0].Results
	}
	made := &cut.MakeCut{Name: agentID("k")}
	apply(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: 77}, &claim.OpenLease{Lease: leaseID("L"), Instance: "i", TTL: 1e9})
	for i := range hawser.MaxCutAgents {
		name := fmt.Sprintf("a%03d", i)
		made.Agents = append(made.Agents, name)
		apply(newSave(agentID(name), "s", name), &claim.Acquire{Resource: claimOf(agentID(name)), Lease: leaseID("L")})
	}
	revision := uint64(apply(made)[0].Revision)
	begin := func(id string, participants int) {
		b := &twophase.BeginTxn{ID: txnID(id), Deadline: 60e9}
		for _, name := range made.Agents[:participants] {
			b.Participants = append(b.Participants, twophase.TxnTask{Agent: agentID(name)})
		}
		apply(b)
	}
	// A command may emit 1,000 events. The rollback emits one, and each of the 250 agents emits
	// two. That leaves 499 for transaction participants, which is 7*64 + 51.
	for i := range 7 {
		begin(fmt.Sprint("t", i), 64)
	}
	begin("last", 51)
	begin("one", 1)
	back := &cut.RollbackCut{Cut: made.Name, Revision: revision, Request: history.Request{Nonce: nonce("r")}}
	before := m.Info().Revision
	if res := apply(back)[0]; !errors.Is(res.Err, hawser.ErrRefused) || m.Info().Revision != before || len(res.Events) > 0 {
		t.Errorf("one too many: %v, %d events", res.Err, len(res.Events))
	}
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := v.Cuts().Plan(made.Name); err != nil || plan.Problem == "" {
		t.Errorf("the plan says nothing of it: %q, %v", plan.Problem, err)
	}
	v.Close()
	apply(&twophase.DecideTxn{ID: txnID("one"), Reason: "enough"})
	res := apply(back)[0]
	if res.Err != nil || len(res.Events) != 1000 || len(res.Rollback.Agents) != hawser.MaxCutAgents {
		t.Errorf("%v, %d events", res.Err, len(res.Events))
	}
	fsm.CheckStore(t, m)
}

// A cut by prefix includes agents created earlier in the same batch, and excludes agents deleted in
// it.
func TestMakeCut_SeesItsOwnBatch(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	save := func(name string) fsm.Command { return newSave(agentID(name), "s", name) }
	out, err := m.Apply([]fsm.Entry{
		command(1, 1, save("crew/a"), save("crew/b"), save("crewman")),
		command(2, 2, &history.Delete{Agent: agentID("crew/a"), Request: history.Request{Nonce: nonce("d"), Seen: 1}}, save("crew/c"), save("crew"),
			&cut.MakeCut{Name: agentID("k"), ByPrefix: true, Prefix: "crew"}, &cut.MakeCut{Name: agentID("l"), ByPrefix: true, Prefix: "crew/"}),
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range map[int]string{3: "[{default/crew 1  false} {default/crew/b 1  false} {default/crew/c 1  false}]", 4: "[{default/crew/b 1  false} {default/crew/c 1  false}]"} {
		if res := out[1].Results[i]; res.Err != nil || fmt.Sprint(res.Cut.Agents) != want {
			t.Errorf("%v, %v, want %s", res.Cut, res.Err, want)
		}
	}
	fsm.CheckStore(t, m)
}
