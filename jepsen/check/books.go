// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// NoFunds is the only reason with which an account refuses a transfer.
const NoFunds = "no funds"

// Books checks an external ledger that the callbacks of the accounts with stored votes keep (G5):
//   - The ledger has booked each committed transfer once for each of those accounts, and no other transfer.
//   - An account that voted yes in an aborted transfer has freed its hold.
//   - The final balance of each account is opening plus its bookings, or plus its commits if it votes in memory.
//   - Clients consider every abort transient, unless an account has refused the transfer.
//
// The verdict's note counts the aborts by their cause.
func Books(ops []history.Op, final Final, opening int) Verdict {
	v := Verdict{Name: "the books are exact"}
	l := replayLedger(ops)
	committed := committedTxns(final)
	inMemory := changesInMemory(ops, committed)
	causes := map[string]int{}
	for _, op := range ops {
		switch op.Kind { //nolint:exhaustive // replayLedger handles the callbacks' requests
		case history.Balance:
			v.Checked++
			if want := opening + l.changes[op.Agent] + inMemory[op.Agent]; op.Sum != want {
				v.add("%s has the balance %d, but the ledger has %d", op.Agent, op.Sum, want)
			}
		case history.Transfer:
			v.Checked++
			v.checkBooked(l, op, committed[op.Value], inMemory)
			if op.Reason != "" {
				causes[op.Key]++
				v.checkAborted(l, op)
			}
		}
	}
	v.note(fmt.Sprintf("%d commits, %d of them after a Rollback", len(committed), l.countFreed(committed)))
	for _, cause := range slices.Sorted(maps.Keys(causes)) {
		v.note(fmt.Sprintf("%d aborts: %s", causes[cause], cause))
	}
	return v
}

// committedTxns returns the transactions that have created a version on any node.
func committedTxns(final Final) map[string]bool {
	committed := map[string]bool{}
	for _, chains := range final {
		for _, chain := range chains {
			for _, made := range chain {
				if made.Txn != "" {
					committed[made.Txn] = true
				}
			}
		}
	}
	return committed
}

// changesInMemory sums the committed changes of each account that has voted in memory.
func changesInMemory(ops []history.Op, committed map[string]bool) map[string]int {
	type share struct{ txn, account string }
	isAdded := map[share]bool{}
	changes := map[string]int{}
	for _, op := range ops {
		s := share{op.Value, op.Agent}
		if op.Kind == history.Vote && op.InMemory && committed[op.Value] && !isAdded[s] {
			isAdded[s] = true
			changes[op.Agent] += op.Sum
		}
	}
	return changes
}

func (v *Verdict) checkBooked(l *externalLedger, transfer history.Op, isCommitted bool, inMemory map[string]int) {
	var want []string
	for _, account := range slices.Sorted(slices.Values(transfer.Agents)) {
		if _, votesInMemory := inMemory[account]; isCommitted && !votesInMemory {
			want = append(want, account)
		}
	}
	if got := slices.Sorted(slices.Values(l.booked[transfer.Value])); !slices.Equal(got, want) {
		v.add("the ledger has booked the accounts %v, expected %v: %s", got, want, describe(transfer))
	}
}

func (v *Verdict) checkAborted(l *externalLedger, transfer history.Op) {
	if transfer.Refused && transfer.Key != NoFunds {
		v.add("a client took an abort for a refusal, although no account has refused: %s", describe(transfer))
	}
	for _, account := range transfer.Values {
		if l.isHeld(transfer.Value, account) {
			v.add("the ledger still has the hold of %s, which voted yes: %s", account, describe(transfer))
		}
	}
}

// externalLedger executes the requests of the callbacks. It is idempotent, and checks fencing tokens. It knows
// nothing about a key, so participants that share a key book and free each other's holds.
type externalLedger struct {
	// holds has the open holds by transaction, and then by key and account.
	holds map[string]map[holdID]int
	// closed has the keys that have received a decision, and accept no further hold.
	closed map[string]bool
	// epochs has the highest epoch of each account.
	epochs map[string]uint64
	// booked lists the accounts of each transaction's bookings, and changes sums the bookings of each account.
	booked  map[string][]string
	changes map[string]int
	// freed has the transactions in which a hold was freed.
	freed map[string]bool
}

type holdID struct{ key, account string }

// replayLedger executes the requests among ops, which are ordered by time.
func replayLedger(ops []history.Op) *externalLedger {
	l := &externalLedger{
		holds: map[string]map[holdID]int{}, closed: map[string]bool{}, epochs: map[string]uint64{},
		booked: map[string][]string{}, changes: map[string]int{}, freed: map[string]bool{},
	}
	for _, op := range ops {
		switch op.Kind { //nolint:exhaustive // other kinds of operations are no requests to the ledger
		case history.Hold:
			l.hold(op)
		case history.Book:
			l.book(op)
		case history.Free:
			l.free(op)
		}
	}
	return l
}

func (l *externalLedger) hold(op history.Op) {
	if op.Epoch < l.epochs[op.To] || l.closed[op.Key] {
		return
	}
	l.epochs[op.To] = op.Epoch
	if l.holds[op.Value] == nil {
		l.holds[op.Value] = map[holdID]int{}
	}
	l.holds[op.Value][holdID{op.Key, op.To}] = op.Sum
}

func (l *externalLedger) book(op history.Op) {
	l.closed[op.Key] = true
	for id, change := range l.holds[op.Value] {
		if id.key == op.Key {
			l.booked[op.Value] = append(l.booked[op.Value], id.account)
			l.changes[id.account] += change
			delete(l.holds[op.Value], id)
		}
	}
}

func (l *externalLedger) free(op history.Op) {
	if op.Epoch == 0 { // a claim that has prepared nothing calls Rollback only after the decision
		l.closed[op.Key] = true
	} else if op.Epoch < l.epochs[op.To] {
		return
	}
	for id := range l.holds[op.Value] {
		if id.key == op.Key {
			l.freed[op.Value] = true
			delete(l.holds[op.Value], id)
		}
	}
}

func (l *externalLedger) isHeld(txn, account string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(l.holds[txn])), func(id holdID) bool { return id.account == account })
}

// countFreed returns the number of txns in which a hold was freed.
func (l *externalLedger) countFreed(txns map[string]bool) (n int) {
	for txn := range txns {
		if l.freed[txn] {
			n++
		}
	}
	return n
}
