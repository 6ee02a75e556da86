// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// paymentWorkloads run only if -works names them.
var paymentWorkloads = []workload{
	{name: "two-phase-1", title: "transfer by two-phase commit, 1 client", clients: 1, job: twoPhaseTransfers},
	{name: "two-phase-large", title: "transfer between states of 200 KB, 16 clients", clients: 16, job: largeTransfers},
	{name: "seller-64", title: "64 buyers pay one seller", clients: 64, job: purchases(false)},
	{name: "seller-absent", title: "64 buyers pay one seller, and another buyer is absent", clients: 64, job: purchases(true)},
}

// shop holds the accounts of a workload in which all clients pay one seller. Each client pays from the first
// account of its pair. The second account of the first client is the absent buyer.
type shop struct {
	ledger
	store *hawserStore
	// callers runs the seller and the buyers. It is nil until the workload starts.
	callers participants

	// sellerName never changes.
	sellerName string
	mu         sync.Mutex
	seller     account // guarded by mu
}

// purchases returns the job of a [shop]. Only Hawser supports it.
func purchases(hasAbsentBuyer bool) func(store, int) job {
	return func(st store, clients int) job {
		hs, ok := st.(*hawserStore)
		if !ok {
			return job{}
		}
		prefix := fmt.Sprint("shop-", hasAbsentBuyer)
		s := &shop{ledger: newLedger(hs, prefix, clients), store: hs, sellerName: prefix + "/seller"}
		s.seller = account{name: s.sellerName, version: 1}
		j := s.job(nil)
		j.call = s.pay
		j.check = func(ctx context.Context, n int) error {
			return errors.Join(s.check(ctx, n), s.checkAccount(ctx, n, s.seller))
		}
		var absent sync.WaitGroup
		var absentErr error
		leave := func() {}
		j.start = func(ctx context.Context) error {
			if err := s.open(ctx); err != nil || !hasAbsentBuyer {
				return err
			}
			ctx, leave = context.WithCancel(ctx)
			order := accountPair{s.accounts[0][1], s.seller}
			absent.Go(func() { absentErr = s.orderInVain(ctx, order) })
			return nil
		}
		j.stop = func() error {
			leave()
			absent.Wait()
			if s.callers == nil {
				return nil
			}
			return errors.Join(absentErr, s.callers.stop())
		}
		return j
	}
}

// open creates the seller, and runs it and the buyers.
func (s *shop) open(ctx context.Context) (err error) {
	if _, err := s.store.client(0).SaveAll(ctx, client.SaveOf(s.store.agent(0, s.seller.name), s.seller.state())); err != nil {
		return err
	}
	owned := []account{s.seller}
	for _, pair := range s.accounts {
		owned = append(owned, pair[0])
	}
	s.callers, err = s.store.startOwners(ctx, 0, owned)
	return err
}

func (s *shop) pay(ctx context.Context, buyer, n int) error {
	amount := int64(1 + n%100)
	payer := &s.accounts[buyer][0]
	if err := s.callers.transfer(ctx, accountPair{*payer, {name: s.sellerName}}, amount); err != nil {
		return err
	}
	*payer = payer.after(-amount)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seller = s.seller.after(amount)
	return nil
}

// orderInVain repeats the order of a buyer without an owner, until ctx ends.
func (s *shop) orderInVain(ctx context.Context, order accountPair) error {
	for {
		err := s.callers.transfer(ctx, order, 1)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the measurement has ended, which interrupts the order
		}
		if !errors.Is(err, hawser.ErrTxnAborted) {
			return errors.Join(fmt.Errorf("%w: the order of an absent buyer was not aborted", errWrongResult), err)
		}
	}
}
