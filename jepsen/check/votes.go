// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Votes compares the calls of Prepare with the versions and the lookups (G5). Prepare may get a state that never
// commits, and may run many times, but the votes that count must follow these rules:
//   - A commit's version was prepared from exactly the previous version, and not under a former claim.
//   - All versions of a commit belong to one attempt.
//   - A no that aborts a transfer rests on a state that has committed.
//   - After a lookup has not found a transfer, no attempt commits that was already prepared.
//   - After a lookup has found a transfer, every later lookup finds it.
//   - A decision that a lookup returns agrees with the versions.
//
// The verdict's note counts the commits by the forms of their votes.
func Votes(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "votes rest on committed states"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) == 0 {
		v.Inconclusive = "there is no node"
		return v
	}
	chains := final[nodes[0]]
	prepared := byTxn(ops, history.Vote)
	counted := v.checkCommits(chains, prepared)
	for _, op := range ops {
		if op.Kind == history.Transfer && op.Key == NoFunds {
			v.checkRefusal(op, chains[op.To], prepared[op.Value])
		}
	}
	lookups := byTxn(ops, history.Lookup)
	for _, id := range slices.Sorted(maps.Keys(lookups)) {
		v.checkLookups(lookups[id], prepared[id], counted[id])
	}
	v.note(describeForms(counted))
	return v
}

// byTxn returns the operations of one kind by their transaction ID.
func byTxn(ops []history.Op, kind history.Kind) map[string][]history.Op {
	found := map[string][]history.Op{}
	for _, op := range ops {
		if op.Kind == kind {
			found[op.Value] = append(found[op.Value], op)
		}
	}
	return found
}

// hash returns the SHA-256 of a version whose content no save has recorded.
func (v Version) hash() string { return v.Value[strings.LastIndexByte(v.Value, ' ')+1:] }

// checkCommits checks the versions that transactions have created. It returns their votes by transaction ID.
func (v *Verdict) checkCommits(chains map[string]Chain, prepared map[string][]history.Op) map[string][]history.Op {
	counted := map[string][]history.Op{}
	for _, agent := range slices.Sorted(maps.Keys(chains)) {
		var epoch uint64
		for i, made := range chains[agent] {
			if made.Txn != "" && made.Epoch != 0 && made.Epoch < epoch {
				v.add("version %d of %s, %+v, follows a version with the epoch %d", i+1, agent, made, epoch)
			}
			epoch = max(epoch, made.Epoch)
			if made.Txn == "" {
				continue
			}
			v.Checked++
			base := chains[agent].at(uint64(i))
			votes := prepared[made.Txn]
			at := slices.IndexFunc(votes, func(op history.Op) bool {
				return op.Agent == agent && op.Key == made.hash() && op.Base == base.hash()
			})
			if at < 0 {
				v.add("version %d of %s, %+v, was not prepared from the previous version, %+v", i+1, agent, made, base)
				continue
			}
			if others := counted[made.Txn]; len(others) > 0 && others[0].Attempt != votes[at].Attempt {
				v.add("transfer %s has versions from the attempts %d and %d", made.Txn, others[0].Attempt, votes[at].Attempt)
			}
			counted[made.Txn] = append(counted[made.Txn], votes[at])
		}
	}
	return counted
}

// checkRefusal checks a transfer that an account has refused. A deleted account has no versions to compare.
func (v *Verdict) checkRefusal(transfer history.Op, chain Chain, votes []history.Op) {
	if len(chain) == 0 {
		return
	}
	v.Checked++
	isValid := func(vote history.Op) bool {
		hasCommitted := slices.ContainsFunc(chain, func(made Version) bool { return made.hash() == vote.Base })
		return vote.Agent == transfer.To && vote.Outcome == history.Failed && hasCommitted
	}
	if !slices.ContainsFunc(votes, isValid) {
		v.add("%s has voted no only on states that never committed: %s", transfer.To, describe(transfer))
	}
}

// checkLookups checks the lookups of one transfer. counted holds the votes of its commit, if it has one.
func (v *Verdict) checkLookups(lookups, prepared, counted []history.Op) {
	hasCommitted := func(attempt uint64) bool { return len(counted) > 0 && counted[0].Attempt == attempt }
	for _, op := range lookups {
		if op.Outcome != history.OK {
			continue
		}
		v.Checked++
		switch op.Reason {
		case hawser.TxnCommitted.String(), hawser.TxnAborted.String():
			if isCommit := op.Reason == hawser.TxnCommitted.String(); isCommit != hasCommitted(op.Attempt) {
				v.add("the versions contradict the decision of attempt %d: %s", op.Attempt, describe(op))
			}
		case "":
			if at := slices.IndexFunc(prepared, func(vote history.Op) bool { return vote.Call < op.Call && hasCommitted(vote.Attempt) }); at >= 0 {
				v.add("%s\n  has not found an attempt that was prepared, and has committed: %s", describe(op), describe(prepared[at]))
			}
			if at := slices.IndexFunc(lookups, func(before history.Op) bool { return before.Reason != "" && before.Return < op.Call }); at >= 0 {
				v.add("%s\n  has not found the transfer of an earlier lookup: %s", describe(op), describe(lookups[at]))
			}
		}
	}
}

// describeForms counts the commits by the forms of their votes.
func describeForms(counted map[string][]history.Op) string {
	var inMemory, stored, mixed int
	for _, votes := range counted {
		switch countOps(votes, func(op history.Op) bool { return op.InMemory }) {
		case len(votes):
			inMemory++
		case 0:
			stored++
		default:
			mixed++
		}
	}
	return fmt.Sprintf("%d commits with voters in memory, %d with stored votes, and %d with both", inMemory, stored, mixed)
}
