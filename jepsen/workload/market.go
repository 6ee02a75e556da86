// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Market is a bank of served accounts that are busy, quarantined or deleted. One of two hot accounts takes
// part in every transfer. The accounts with even numbers store their votes, and their callbacks mirror each transfer
// in an external ledger. The others vote in memory. Every client runs a worker for each group.
// Half of the clients also start transfers, and the others act as operators.
type Market struct{ Bank }

// MarketName is the name of the workload [Market].
const MarketName = "market"

const (
	// storedGroup and memoryGroup are the prefixes of the accounts with even and odd numbers.
	storedGroup, memoryGroup = "stored", "memory"
	// hotAccounts is the number of accounts that get or refund fees. They have the first numbers.
	hotAccounts = 2
	// slowVote is the time that Prepare takes for a hot account and for a guest.
	slowVote = 100 * time.Millisecond
	// A rush starts rushSize transfers with the timeout rushTime, faster than a hot account votes.
	rushSize, rushTime, rushGap = 24, time.Second, 25 * time.Millisecond
	// longTransferTime exceeds the ten seconds within which a quarantine aborts every transaction.
	longTransferTime = 12 * time.Second
	// ledgerOutage exceeds the second after which a worker calls Rollback for a failing Prepare.
	ledgerOutage = 1200 * time.Millisecond
)

// entry is the payload of a transfer for one account.
type entry struct {
	Change int
	// Prepare fails after its hold while the transaction has more time left than FailsUntil, unless that is 0.
	FailsUntil time.Duration `json:",omitempty"`
}

// deal describes a transfer.
type deal struct {
	from, to, hot int
	timeout       time.Duration
	// hasOutage makes the ledger fail for the payee, for the first ledgerOutage of the timeout.
	hasOutage bool
}

// Prepare implements Workload.
func (m *Market) Prepare(ctx context.Context, conn *client.Client) error {
	if err := m.Bank.Prepare(ctx, conn); err != nil {
		return err
	}
	return errors.Join(keepAll(ctx, conn, m.name), keepAll(ctx, conn, agent.RecordName(m.name)))
}

// Run implements Workload.
func (m *Market) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var worker sync.WaitGroup
	defer worker.Wait()
	workerRNG := childRNG(rng)
	worker.Go(func() { m.work(ctx, id, conn, workerRNG) })
	isOperator := id%2 == 1
	for ; ctx.Err() == nil; pause(ctx, rng, 200*time.Millisecond) {
		switch choice := rng.IntN(8); {
		case isOperator && choice < 2:
			m.quarantine(ctx, id, conn, rng)
		case isOperator && choice < 4:
			m.audit(ctx, id, conn, rng)
		case isOperator:
			m.deleteGuest(ctx, id, conn, rng)
		case choice == 0:
			m.rush(ctx, id, conn, rng)
		default:
			d := drawDeal(rng, transferTime)
			d.hasOutage = choice == 1
			m.pay(ctx, id, conn, d, rng)
		}
	}
}

// childRNG returns a generator for another goroutine.
func childRNG(rng *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(rng.Uint64(), 1)) }

// drawDeal returns a transfer between two permanent accounts other than the hot accounts.
func drawDeal(rng *rand.Rand, timeout time.Duration) deal {
	order := rng.Perm(accounts - hotAccounts)
	return deal{from: hotAccounts + order[0], to: hotAccounts + order[1], hot: rng.IntN(hotAccounts), timeout: timeout}
}

// pay runs a transfer, and records the result.
func (m *Market) pay(ctx context.Context, id int, conn *client.Client, d deal, rng *rand.Rand) {
	amount := 1 + rng.IntN(20)
	fee := rng.IntN(5) - 2
	credit := entry{Change: amount}
	if d.hasOutage {
		credit.FailsUntil = d.timeout - ledgerOutage
	}
	asking, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	now, err := conn.Now(asking)
	if err != nil {
		return
	}
	m.transact(ctx, id, conn, client.Txn{
		ID: hawser.NewTxnID(conn.Namespace()).ID, Deadline: now.Add(d.timeout),
		Participants: []client.TxnTask{m.task(d.from, entry{Change: -amount - fee}), m.task(d.to, credit), m.task(d.hot, entry{Change: fee})},
	}, d.timeout+transferTime, false)
}

func (m *Market) task(account int, e entry) client.TxnTask {
	payload, _ := json.Marshal(e) //nolint:errchkjson // an entry has only integers
	return client.TxnTask{Agent: m.account(account), Payload: payload}
}

// startPaying runs a transfer in the background.
func (m *Market) startPaying(ctx context.Context, payers *sync.WaitGroup, id int, conn *client.Client, d deal, rng *rand.Rand) {
	own := childRNG(rng)
	payers.Go(func() { m.pay(ctx, id, conn, d, own) })
}

// rush starts more transfers than a hot account can vote in before they expire.
func (m *Market) rush(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var payers sync.WaitGroup
	defer payers.Wait()
	hot := rng.IntN(hotAccounts)
	for range rushSize {
		d := drawDeal(rng, rushTime)
		d.hot = hot
		m.startPaying(ctx, &payers, id, conn, d, rng)
		async.Sleep(ctx, rushGap)
	}
}

// quarantine quarantines an account for up to two seconds, and pays that account meanwhile.
func (m *Market) quarantine(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var payers sync.WaitGroup
	defer payers.Wait()
	d := drawDeal(rng, transferTime)
	if rng.IntN(2) == 0 {
		d.timeout = longTransferTime
	}
	decide := func(decision func(context.Context, *client.Client, string, string, string) error) {
		ctx, cancel := context.WithTimeout(ctx, callTime)
		defer cancel()
		_ = decision(ctx, conn, m.account(d.to), "operator", "a drill") // a later drill or Finish lifts what remains
	}
	decide(agent.Quarantine)
	m.startPaying(ctx, &payers, id, conn, d, rng)
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(2*time.Second))))
	decide(agent.Unquarantine)
}

// audit saves the hot account that votes in memory, while that account prepares a transfer. The vote must not
// count afterwards.
func (m *Market) audit(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var payers sync.WaitGroup
	defer payers.Wait()
	d := drawDeal(rng, transferTime)
	d.hot = 1
	m.startPaying(ctx, &payers, id, conn, d, rng)
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(slowVote))))
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	account := conn.Agent(m.account(d.hot))
	now, err := client.RestoreJSON[balance](ctx, account)
	if err != nil {
		return
	}
	now.Steps++
	_, _ = client.SaveJSON(ctx, account, now) // fails if a transfer has committed since the restore
}

// deleteGuest opens an account, and deletes it while it pays and is paid.
func (m *Market) deleteGuest(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	number := accounts + int(m.recorder.Next())
	guest := conn.Agent(m.account(number))
	opening := history.Op{Client: id, Kind: history.Save, Agent: guest.ID().Name}
	opening = write(ctx, m.recorder, opening, func(ctx context.Context) (hawser.Version, error) {
		return client.SaveJSON(ctx, guest, balance{Account: number, Balance: money})
	})
	if opening.Outcome != history.OK {
		return
	}
	var payers sync.WaitGroup
	defer payers.Wait()
	d := drawDeal(rng, transferTime)
	m.startPaying(ctx, &payers, id, conn, deal{from: number, to: d.to, hot: d.hot, timeout: d.timeout}, rng)
	m.startPaying(ctx, &payers, id, conn, deal{from: d.from, to: number, hot: d.hot, timeout: d.timeout}, rng)
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(4*slowVote))))
	record(ctx, m.recorder, history.Op{Client: id, Kind: history.Delete, Agent: guest.ID().Name}, func(ctx context.Context, _ *history.Op) error {
		return guest.Delete(ctx, client.Overwrite()) // fails between a stored yes and the decision
	})
}

// Check implements Workload.
func (*Market) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Bank(ops, final, 0), check.Serializable(ops, final), check.Votes(ops, final), check.Books(ops, final, money)}
}
