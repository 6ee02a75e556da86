// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/history"
)

const newcomerInterval = time.Second

// CreateNewcomers creates agents with unused names until ctx is done. It runs beside every workload.
func CreateNewcomers(ctx context.Context, r *history.Recorder, conn *client.Client) {
	for ctx.Err() == nil {
		of := history.Op{Client: Harness, Kind: history.FirstSave, Agent: fmt.Sprint("newcomers/", r.Next())}
		record(ctx, r, of, func(ctx context.Context, op *history.Op) error {
			err := createNewcomer(ctx, conn, op)
			op.Code = hawser.CodeOf(err)
			if errors.Is(err, hawser.ErrRequestExpired) { // the client reports an unknown outcome
				op.Code = hawser.CodeRequestExpired
			}
			return err
		})
		async.Sleep(ctx, newcomerInterval)
	}
}

// createNewcomer shows an agent, and then saves it twice as the retry of a request that was lost.
func createNewcomer(ctx context.Context, conn *client.Client, op *history.Op) error {
	a := conn.Agent(op.Agent)
	shown, err := a.Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	op.Version = shown.Head
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestSave, Agent: a.ID(), Expect: new(uint64)}
	for range 2 {
		saved, err := a.Save(ctx, []byte(op.Agent), client.WithRequestID(id))
		if err != nil {
			return err
		}
		op.Numbers = append(op.Numbers, saved.Number)
	}
	return nil
}
