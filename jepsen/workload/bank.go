// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Bank is a workload that moves money between agents with two-phase commit. Of every three clients,
// one owns accounts, one starts transfers, and one sums the balances. A second client retries every
// transfer with an unknown outcome, and some others, under the same ID. It also looks transfers up. The
// owners of an account alternate between stored votes and votes in memory.
type Bank struct {
	recorder *history.Recorder
	site     Site
	name     string
	// groups lists the prefixes below name over which the accounts are spread. It may be empty.
	groups []string
}

const (
	accounts     = 6
	money        = 100 // the initial balance of each account
	transferTime = 3 * time.Second
	// saleSize is the number of simultaneous transfers at a shared account.
	saleSize = 6
	// maxLookups limits the lookups of a transfer in flight, and lookupGap the pause before each.
	maxLookups, lookupGap = 6, 8 * time.Millisecond
)

// aborted is the Reason of an aborted transfer.
const aborted = "aborted"

// balance is the state of an account. Txn and Attempt name its last transfer, and Read is the version
// that the owner read for that transfer. Steps counts the other writes.
type balance struct {
	Account int
	Balance int
	Txn     string `json:",omitempty"`
	Attempt uint64 `json:",omitempty"`
	Read    uint64 `json:",omitempty"`
	Steps   int    `json:",omitempty"`
}

func (b *Bank) account(i int) string {
	if len(b.groups) == 0 {
		return nameIn(b, i)
	}
	return fmt.Sprintf("%s/%s/%d", b.name, b.groups[i%len(b.groups)], i)
}

// Name implements Workload.
func (b *Bank) Name() string { return b.name }

// Prepare implements Workload.
func (b *Bank) Prepare(ctx context.Context, conn *client.Client) error {
	for i := range accounts {
		if _, err := client.SaveJSON(ctx, conn.Agent(b.account(i)), balance{Account: i, Balance: money}); err != nil {
			return err
		}
	}
	return nil
}

// Run implements Workload.
func (b *Bank) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	switch id % 3 {
	case 1:
		b.own(ctx, id, conn, rng)
	case 2:
		other := b.secondClient(ctx, id, conn)
		defer func() { _ = other.Close() }()
		for ctx.Err() == nil {
			if rng.IntN(8) == 0 {
				b.sell(ctx, id, conn, other, rng)
				continue
			}
			from := rng.IntN(accounts)
			b.transfer(ctx, id, conn, other, from, otherThan(from, rng), rng)
			pause(ctx, rng, 50*time.Millisecond)
		}
	default:
		for ctx.Err() == nil {
			b.count(ctx, id, conn)
			pause(ctx, rng, 200*time.Millisecond)
		}
	}
}

// otherThan returns another account.
func otherThan(account int, rng *rand.Rand) int {
	return (account + 1 + rng.IntN(accounts-1)) % accounts
}

// sell starts several transfers from and to one account at once, so that its votes rest on each other.
func (b *Bank) sell(ctx context.Context, id int, conn, other *client.Client, rng *rand.Rand) {
	seller := rng.IntN(accounts)
	var buyers sync.WaitGroup
	for range saleSize {
		from, to := otherThan(seller, rng), seller
		if rng.IntN(3) == 0 { // a refund, which the seller may be unable to pay
			from, to = to, from
		}
		own := childRNG(rng)
		buyers.Go(func() { b.transfer(ctx, id, conn, other, from, to, own) })
	}
	buyers.Wait()
	pause(ctx, rng, saleSize*50*time.Millisecond)
}

// transfer starts a transfer. It fixes the deadline first, so that any client can retry the same
// transaction.
func (b *Bank) transfer(ctx context.Context, id int, conn, other *client.Client, from, to int, rng *rand.Rand) {
	amount := 1 + rng.IntN(50)
	timeout, again := 2*transferTime, rng.IntN(4) == 0
	if rng.IntN(3) == 0 {
		timeout = time.Duration(rng.Int64N(int64(50 * time.Millisecond)))
	}
	asking, cancel := context.WithTimeout(ctx, callTime)
	now, err := conn.Now(asking)
	cancel()
	if err != nil {
		return
	}
	txn := client.Txn{ID: hawser.NewTxnID(conn.Namespace()).ID, Deadline: now.Add(transferTime), Participants: []client.TxnTask{
		{Agent: b.account(from), Payload: fmt.Append(nil, -amount)}, {Agent: b.account(to), Payload: fmt.Append(nil, amount)},
	}}
	var observer sync.WaitGroup
	defer observer.Wait()
	if rng.IntN(4) == 0 {
		own := childRNG(rng)
		observer.Go(func() { b.observe(ctx, id, other, txn.ID, own) })
	}
	op := b.transact(ctx, id, conn, txn, timeout, false)
	if op.Outcome == history.Unknown && rng.IntN(2) == 0 {
		b.lookUp(ctx, id, other, txn.ID)
	}
	if op.Outcome == history.Unknown || again {
		b.transact(ctx, id, other, txn, 2*transferTime, true)
	}
}

// observe looks up a transfer in flight, until that is decided or the lookups are used up.
func (b *Bank) observe(ctx context.Context, id int, conn *client.Client, txn string, rng *rand.Rand) {
	for range maxLookups {
		if !async.Sleep(ctx, time.Duration(rng.Int64N(int64(lookupGap)))) || b.lookUp(ctx, id, conn, txn) {
			return
		}
	}
}

// lookUp reads a transfer, records the result, and reports whether the transfer is decided.
func (b *Bank) lookUp(ctx context.Context, id int, conn *client.Client, txn string) (isDecided bool) {
	record(ctx, b.recorder, history.Op{Client: id, Kind: history.Lookup, Agent: b.name + "/", Value: txn}, func(ctx context.Context, op *history.Op) error {
		info, err := conn.Txn(ctx, txn)
		if errors.Is(err, hawser.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		op.Reason = info.State.String()
		op.Attempt = info.Attempt
		isDecided = info.State.Decided()
		return nil
	})
	return isDecided
}

// transact starts a transfer or retries an earlier one, and records the result. For a retry it does
// not record the revision, because the response may carry an old revision.
func (b *Bank) transact(ctx context.Context, id int, conn *client.Client, txn client.Txn, timeout time.Duration, again bool) history.Op {
	var names []string
	for _, p := range txn.Participants {
		names = append(names, p.Agent)
	}
	op := b.recorder.Begin(history.Op{Client: id, Kind: history.Transfer, Agent: b.Name() + "/", Value: txn.ID, Agents: names})
	defer b.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	info, err := conn.Transact(ctx, txn)
	if info.State == hawser.TxnCommitted { // a step that has lost its agent also gets an error after a commit
		err = nil
	}
	op.Outcome, op.Error = outcome(err)
	op.Code = hawser.CodeOf(err)
	abort, received := errors.AsType[*hawser.TxnAbortedError](err)
	switch {
	case received:
		recordAbort(op, abort)
	case errors.Is(err, hawser.ErrRequestExpired):
		op.Outcome = history.Unknown // the transaction finished earlier, or never started
	case err == nil:
		op.Numbers = make([]uint64, len(op.Agents))
		for _, p := range info.Participants {
			if i := slices.Index(op.Agents, p.Agent.Name); i >= 0 {
				op.Numbers[i] = p.Version
			}
		}
		if !again {
			op.Revision = uint64(info.Revision)
		}
	}
	return *op
}

// recordAbort records why a transfer was aborted, and which accounts had voted yes.
func recordAbort(op *history.Op, abort *hawser.TxnAbortedError) {
	op.Reason = aborted
	op.Refused = !agent.IsTransient(abort)
	op.Key = "no vote in time"
	for _, p := range abort.Txn.Participants {
		if p.Vote == hawser.VoteYes {
			op.Values = append(op.Values, p.Agent.Name)
		}
		if p.Vote == hawser.VoteNo {
			op.Key = p.Reason
			op.To = p.Agent.Name
		}
	}
}

// secondClient returns a second client of the same cluster, connected to all members. It returns conn if
// that fails.
func (b *Bank) secondClient(ctx context.Context, id int, conn *client.Client) *client.Client {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	members, err := conn.Cluster().Members(ctx)
	if err != nil {
		return conn
	}
	var endpoints []string
	for _, m := range members {
		if m.ClientAddress != "" {
			endpoints = append(endpoints, m.ClientAddress)
		}
	}
	other, err := client.Dial(client.Config{
		Endpoints: endpoints, Instance: Instance(), Namespace: b.site.Namespace, Files: b.site.Files, DialOptions: b.site.Through(id),
	})
	if err != nil {
		return conn
	}
	return other
}

// count reads all accounts at one revision. That works because a list of agents is a snapshot and
// versions are immutable.
func (b *Bank) count(ctx context.Context, id int, conn *client.Client) {
	op := b.recorder.Begin(history.Op{Client: id, Kind: history.Total, Agent: b.Name() + "/"})
	defer b.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, 2*callTime)
	defer cancel()
	op.Outcome = history.OK
	err := func() error {
		for a, err := range conn.Agents(ctx, b.Name()) {
			if err != nil {
				return err
			}
			cp, err := conn.Agent(a.ID.Name).Restore(ctx, client.AtVersion(a.Version.Number))
			if err != nil {
				return err
			}
			var has balance
			if err := json.Unmarshal(cp.State, &has); err != nil {
				return err
			}
			op.Sum, op.Agents, op.Numbers = op.Sum+has.Balance, append(op.Agents, a.ID.Name), append(op.Numbers, a.Version.Number)
			if has.Txn != "" {
				op.Txns = append(op.Txns, has.Txn)
			}
		}
		return nil
	}()
	if err != nil {
		op.Outcome, op.Error = history.Failed, err.Error()
	}
}

// Check implements Workload.
func (*Bank) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Bank(ops, final, accounts*money), check.Serializable(ops, final), check.Votes(ops, final)}
}
