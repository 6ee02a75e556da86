// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

func votes(names ...string) (begin *twophase.BeginTxn, votes []*twophase.VoteTxn) {
	begin = &twophase.BeginTxn{ID: hawser.TxnID{Namespace: "default", ID: "t"}}
	for _, name := range names {
		agent := hawser.AgentID{Namespace: "default", Name: name}
		begin.Participants = append(begin.Participants, twophase.TxnTask{Agent: agent})
		votes = append(votes, &twophase.VoteTxn{ID: begin.ID, Agent: agent, Yes: true})
	}
	return begin, votes
}

// Claim: a transaction's votes share one entry if they arrive within voteDelay, and a deciding vote
// is proposed immediately. No vote waits longer than that, or delays another kind of command.
func TestProposer_VotesGoTogether(t *testing.T) {
	begin, both := votes("a", "b")
	_, alone := votes("a")
	no := *both[0]
	no.Yes = false
	for name, tt := range map[string]struct {
		commands []fsm.Command
		// want holds, for each submitted command, the number of commands in the proposed log entry
		// after that submission, or 0 if no entry has been proposed yet.
		want []int
	}{
		"the last vote takes the others along": {[]fsm.Command{begin, both[0], both[1]}, []int{1, 0, 2}},
		"a save takes a vote along":            {[]fsm.Command{begin, both[0], save(1, 1)}, []int{1, 0, 2}},
		"a no":                                 {[]fsm.Command{begin, &no}, []int{1, 1}},
		"a transaction of another leader":      {[]fsm.Command{alone[0]}, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.fullCommands = 64 })
				defer r.Close()
				r.lead(1)
				for i, c := range tt.commands {
					before := len(r.entries())
					r.submit(t.Context(), c)
					log := r.entries()
					if tt.want[i] == 0 {
						if len(log) != before {
							t.Fatalf("command %d did not wait", i)
						}
						continue
					}
					if len(log) != before+1 || len(log[before].batch.Commands) != tt.want[i] {
						t.Fatalf("after command %d: %v, want an entry of %d", i, log[before:], tt.want[i])
					}
					r.apply(before)
					synctest.Wait()
				}
			})
		})
	}
}

// Claim: if no other command arrives, a vote is proposed alone after voteDelay, even if it arrived
// while an entry was in flight.
func TestProposer_VoteDelayExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.fullCommands = 64 })
		defer r.Close()
		r.lead(1)
		begin, cast := votes("a", "b", "c")
		r.submit(t.Context(), begin)
		r.apply(1)
		first := r.submit(t.Context(), cast[0])
		time.Sleep(voteDelay)
		synctest.Wait()
		if n := len(r.entries()); n != 3 {
			t.Fatalf("%d entries after the moment, want 3", n)
		}
		second := r.submit(t.Context(), cast[1])
		r.apply(2)
		synctest.Wait()
		first.want(t, hawser.CodeOK)
		if n := len(r.entries()); n != 3 {
			t.Fatalf("%d entries: the second vote did not wait", n)
		}
		time.Sleep(voteDelay)
		synctest.Wait()
		if n := len(r.entries()); n != 4 {
			t.Fatalf("%d entries after the second moment, want 4", n)
		}
		r.apply(3)
		synctest.Wait()
		second.want(t, hawser.CodeOK)
	})
}
