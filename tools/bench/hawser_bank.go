// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser/client"
)

var _ twoPhaseBank = (*hawserStore)(nil)

// saveAccounts relies on the handles, which make each save conditional on the previous version.
func (s *hawserStore) saveAccounts(ctx context.Context, n int, next accountPair) error {
	saveOf := func(a account) client.Saving { return client.SaveOf(s.agent(n, a.name), a.state()) }
	_, err := s.client(n).SaveAll(ctx, saveOf(next[0]), saveOf(next[1]))
	return err
}

func (s *hawserStore) loadAccount(ctx context.Context, n int, name string) (account, error) {
	found, err := s.agent(n, name).Restore(ctx)
	if err != nil {
		return account{}, err
	}
	return parseAccount(name, int64(found.Version.Number), found.State)
}

// hawserParticipants are the owners of two claimed agents.
type hawserParticipants struct {
	client *client.Client
	cancel context.CancelFunc
	owners sync.WaitGroup
	errs   [2]error
}

func (s *hawserStore) startParticipants(ctx context.Context, n int, accounts accountPair) (participants, error) {
	voting, cancel := context.WithCancel(ctx)
	p := &hawserParticipants{client: s.client(n), cancel: cancel}
	for side, a := range accounts {
		claim, err := s.agent(n, a.name).Claim(ctx)
		if err != nil {
			return nil, errors.Join(err, p.stop())
		}
		p.owners.Go(func() {
			err := claim.Participate(voting, ownerOf(a))
			if voting.Err() != nil {
				err = claim.Release(ctx)
			}
			p.errs[side] = err
		})
	}
	return p, nil
}

// ownerOf returns a participant that keeps its account in memory, and adds each payload to the balance.
func ownerOf(current account) client.Participant {
	staged := current
	return client.Participant{Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) {
		if int64(req.Head) == staged.version { // the previous transaction has committed
			current = staged
		}
		change, err := strconv.ParseInt(string(req.Payload), 10, 64)
		if err != nil {
			return nil, err
		}
		staged = current.after(change)
		return staged.state(), nil
	}}
}

func (p *hawserParticipants) transfer(ctx context.Context, before accountPair, amount int64) error {
	_, err := p.client.Transact(ctx, client.Txn{Participants: []client.TxnTask{
		{Agent: before[0].name, Payload: strconv.AppendInt(nil, -amount, 10)},
		{Agent: before[1].name, Payload: strconv.AppendInt(nil, amount, 10)},
	}})
	return err
}

func (p *hawserParticipants) stop() error {
	p.cancel()
	p.owners.Wait()
	return errors.Join(p.errs[:]...)
}
