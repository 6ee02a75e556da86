// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
)

const openingBalance = 1_000_000_000

// account is one version of an agent that holds money. The first version is 1.
type account struct {
	name    string
	version int64
	balance int64
	// padding is the number of bytes that follow the state's first KiB, and never change.
	padding int
}

// after returns the next version of a, with change added to its balance.
func (a account) after(change int64) account {
	a.version++
	a.balance += change
	return a
}

// state returns the balance, followed by random bytes that no system can compress.
func (a account) state() []byte {
	state := binary.BigEndian.AppendUint64(make([]byte, 0, stateSize+a.padding), uint64(a.balance))
	for len(state) < stateSize {
		state = binary.BigEndian.AppendUint64(state, rand.Uint64())
	}
	return append(state, padding()[:a.padding]...)
}

// largePadding is the padding of a large account.
const largePadding = 200_000 - stateSize

var padding = sync.OnceValue(func() []byte { return states(1, largePadding)(0) })

// parseAccount is the inverse of [account.state].
func parseAccount(name string, version int64, state []byte) (account, error) {
	if len(state) != stateSize && len(state) != stateSize+largePadding {
		return account{}, fmt.Errorf("account %s has the unexpected size of %d bytes", name, len(state))
	}
	return account{name: name, version: version, balance: int64(binary.BigEndian.Uint64(state)), padding: len(state) - stateSize}, nil
}

// accountPair holds the payer and the payee of one client.
type accountPair [2]account

// after returns the accounts after a transfer.
func (p accountPair) after(amount int64) accountPair {
	return accountPair{p[0].after(-amount), p[1].after(amount)}
}

// bank is a [store] with conditional transactions.
type bank interface {
	// saveAccounts stores both accounts atomically. It fails if another writer has stored one of
	// their versions.
	saveAccounts(ctx context.Context, client int, next accountPair) error
	loadAccount(ctx context.Context, client int, name string) (account, error)
}

// twoPhaseBank is a [bank] with two-phase commit.
type twoPhaseBank interface {
	bank
	// startParticipants starts one participant for each of the stored accounts.
	startParticipants(ctx context.Context, client int, accounts accountPair) (participants, error)
}

// participants are the two sides of a two-phase commit.
type participants interface {
	// transfer returns when both sides have prepared, and the commit is durable and visible.
	transfer(ctx context.Context, before accountPair, amount int64) error
	stop() error
}

// ledger holds the accounts of each client as the acknowledged transfers have left them.
type ledger struct {
	bank     bank
	accounts []accountPair
}

func newLedger(b bank, prefix string, clients int) ledger {
	l := ledger{bank: b, accounts: make([]accountPair, clients)}
	for client := range l.accounts {
		for side := range l.accounts[client] {
			name := fmt.Sprintf("%s-%d/%d/%d", prefix, clients, client, side)
			l.accounts[client][side] = account{name: name, version: 1, balance: openingBalance}
		}
	}
	return l
}

// job returns a job that opens the accounts, calls transfer with varying amounts, and checks the result.
func (l ledger) job(transfer func(ctx context.Context, client int, amount int64) error) job {
	return job{
		prepare: func(ctx context.Context, client int) error {
			return l.bank.saveAccounts(ctx, client, l.accounts[client])
		},
		call: func(ctx context.Context, client, n int) error {
			amount := int64(1 + n%100)
			if err := transfer(ctx, client, amount); err != nil {
				return err
			}
			l.accounts[client] = l.accounts[client].after(amount)
			return nil
		},
		check: l.check,
	}
}

// check verifies that each acknowledged transfer has changed both accounts exactly once, which
// implies that the money adds up.
func (l ledger) check(ctx context.Context, client int) error {
	for _, want := range l.accounts[client] {
		if err := l.checkAccount(ctx, client, want); err != nil {
			return err
		}
	}
	return nil
}

func (l ledger) checkAccount(ctx context.Context, client int, want account) error {
	got, err := l.bank.loadAccount(ctx, client, want.name)
	if err == nil && got != want {
		return fmt.Errorf("%w: the store has %+v, but the acknowledged transfers result in %+v", errWrongResult, got, want)
	}
	return err
}

// transfers moves money between two accounts of one owner, in one transaction.
func transfers(st store, clients int) job {
	b, ok := st.(bank)
	if !ok {
		return job{}
	}
	l := newLedger(b, "transfers", clients)
	return l.job(func(ctx context.Context, client int, amount int64) error {
		return b.saveAccounts(ctx, client, l.accounts[client].after(amount))
	})
}

// twoPhaseTransfers moves money between two accounts whose owners each prepare their side.
func twoPhaseTransfers(st store, clients int) job { return paddedTransfers(st, clients, 0) }

// largeTransfers is like [twoPhaseTransfers] for states of 200 KB, of which each transfer changes 1 KiB.
func largeTransfers(st store, clients int) job { return paddedTransfers(st, clients, largePadding) }

func paddedTransfers(st store, clients, padding int) job {
	b, ok := st.(twoPhaseBank)
	if !ok {
		return job{}
	}
	l := newLedger(b, fmt.Sprint("two-phase-", padding), clients)
	for client := range l.accounts {
		l.accounts[client][0].padding = padding
		l.accounts[client][1].padding = padding
	}
	var started []participants
	j := l.job(func(ctx context.Context, client int, amount int64) error {
		return started[client].transfer(ctx, l.accounts[client], amount)
	})
	j.start = func(ctx context.Context) error {
		for client, accounts := range l.accounts {
			p, err := b.startParticipants(ctx, client, accounts)
			if err != nil {
				return err
			}
			started = append(started, p)
		}
		return nil
	}
	j.stop = func() (err error) {
		for _, p := range started {
			err = errors.Join(err, p.stop())
		}
		return err
	}
	return j
}
