// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
)

const flagOnce = "once"

// finished is the action of the decision which records that an agent's command succeeded.
const finished = "finished"

// finish tracks whether an agent's work is complete, across all processes that run it with
// --restart on-failure. When one command succeeds, the waiting processes do not run theirs. The
// success is stored as a recovery decision of the agent.
type finish struct {
	conn *client.Client
	name string
	// begun is the number of the newest decision when this process began to wait. Only later
	// decisions count.
	begun uint64
}

// beginFinish returns nil if the command must run regardless of other processes.
func beginFinish(c *cli.Context, conn *client.Client) (*finish, error) {
	if restart(c) != restartOnFailure {
		return nil, nil //nolint:nilnil // nil disables the check
	}
	f := &finish{conn: conn, name: c.Args().First()}
	if c.Bool(flagOnce) {
		return f, nil
	}
	newest, err := f.newest(c.Context)
	if err != nil {
		return nil, err
	}
	f.begun = newest.Number
	return f, nil
}

// newest returns the version that holds the newest decision, or the zero version if there is none.
func (f *finish) newest(ctx context.Context) (hawser.Version, error) {
	v, err := f.conn.Agent(agent.RecordName(f.name)).ShowVersion(ctx, 0)
	if errors.Is(err, hawser.ErrNotFound) {
		return hawser.Version{}, nil
	}
	return v, err
}

// isDone reports whether the command has succeeded in another process.
func (f *finish) isDone(ctx context.Context) (bool, error) {
	if f == nil {
		return false, nil
	}
	v, err := f.newest(ctx)
	return v.Number > f.begun && v.Labels["action"] == finished, err
}

// finishTime limits how long record retries while the cluster is unavailable.
const finishTime = 5 * time.Minute

// record stores that the command succeeded. It does so even if the claim was lost in the meantime:
// the sooner the success is known, the fewer processes run the command again.
func (f *finish) record(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finishTime)
	defer cancel()
	d := agent.Decision{At: time.Now(), By: f.conn.Instance(), Action: finished, Outcome: "the command has ended well"}
	for {
		_, err := agent.WriteRecord(ctx, f.conn, f.name, agent.Record{Last: d})
		if err == nil || !passes(err) || !async.Sleep(ctx, restartPause) {
			return err
		}
	}
}
