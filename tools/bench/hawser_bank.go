// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

var _ twoPhaseBank = (*hawserStore)(nil)

// saveAccounts relies on the handles, which make each save conditional on the previous version.
func (s *hawserStore) saveAccounts(ctx context.Context, n int, next accountPair) error {
	if next[0].padding > 0 && next[0].version == 1 { // two large states do not fit into one atomic save
		return errors.Join(s.save(ctx, n, next[0].name, next[0].state()), s.save(ctx, n, next[1].name, next[1].state()))
	}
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

// hawserParticipants are agents under [agent.Run], whose steps wait for a message.
type hawserParticipants struct {
	client *client.Client
	cancel context.CancelFunc
	owners sync.WaitGroup
	errs   []error
}

func (s *hawserStore) startParticipants(ctx context.Context, n int, accounts accountPair) (participants, error) {
	return s.startOwners(ctx, n, accounts[:])
}

// startOwners runs the accounts on the connection of a client.
func (s *hawserStore) startOwners(ctx context.Context, n int, accounts []account) (participants, error) {
	voting, cancel := context.WithCancel(ctx)
	p := &hawserParticipants{client: s.client(n), cancel: cancel, errs: make([]error, len(accounts))}
	for side, a := range accounts {
		cfg := agent.Config[[]byte]{Name: a.name, Codec: rawCodec{}}
		cfg.Participant.Prepare = prepareTransfer
		starting, started := context.WithCancel(voting)
		p.owners.Go(func() {
			defer started()
			err := agent.Run(voting, p.client, cfg, func(ctx context.Context, t *agent.Turn[[]byte]) error {
				started()
				_, err := t.Message(ctx)
				return err
			})
			if voting.Err() == nil {
				p.errs[side] = err
				cancel()
			}
		})
		<-starting.Done()
	}
	if err := voting.Err(); err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return p, nil
}

// prepareTransfer adds the payload to the balance.
func prepareTransfer(_ context.Context, state *[]byte, req client.TxnRequest) (*[]byte, error) {
	current, err := parseAccount("of the participant", int64(req.Head), *state)
	if err != nil {
		return nil, err
	}
	change, err := strconv.ParseInt(string(req.Payload), 10, 64)
	if err != nil {
		return nil, err
	}
	return new(current.after(change).state()), nil
}

// rawCodec stores the same bytes as the other systems.
type rawCodec struct{}

func (rawCodec) Encode(state any) ([]byte, error) { return slices.Clone(*state.(*[]byte)), nil }

func (rawCodec) Decode(data []byte, state any) error {
	*state.(*[]byte) = slices.Clone(data)
	return nil
}

func (rawCodec) ContentType() string { return "" }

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
	return errors.Join(p.errs...)
}
