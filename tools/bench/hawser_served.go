// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser/client/agent"
)

// servedTransfers is like [twoPhaseTransfers] for accounts without owners, for which one worker votes.
// Only Hawser supports it.
func servedTransfers(st store, clients int) job {
	s, ok := st.(*hawserStore)
	if !ok {
		return job{}
	}
	l := newLedger(s, "served", clients)
	j := l.job(func(ctx context.Context, client int, amount int64) error {
		caller := hawserParticipants{client: s.client(client)}
		return caller.transfer(ctx, l.accounts[client], amount)
	})
	worker := &hawserParticipants{client: s.client(0), cancel: func() {}, errs: make([]error, 1)}
	j.start = func(ctx context.Context) error {
		ctx, worker.cancel = context.WithCancel(ctx)
		service := agent.Service[[]byte]{Prefix: fmt.Sprint("served-", clients), Config: agent.Config[[]byte]{Codec: rawCodec{}}}
		service.Config.Participant.Prepare = prepareTransfer
		worker.owners.Go(func() {
			worker.errs[0] = agent.Serve(ctx, worker.client, service, func(context.Context, *agent.Turn[[]byte]) error {
				return errors.New("a transfer must cause no step")
			})
		})
		return nil
	}
	j.stop = worker.stop
	return j
}
