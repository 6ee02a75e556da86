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

// finished is the action that records that the command of an agent has ended well.
const finished = "finished"

// finish ends an agent for all who run it with --restart on-failure: those that wait for it
// when its command ends well do not run theirs. The mark is a decision about the agent.
type finish struct {
	conn *client.Client
	name string
	// begun is the newest decision when this process began to wait; later ones count.
	begun uint64
}

// beginFinish returns nil when the command is to run whatever others have done.
func beginFinish(c *cli.Context, conn *client.Client) (*finish, error) {
	if restart(c) != restartOnFailure {
		return nil, nil //nolint:nilnil // there is nothing to heed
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

// newest describes the newest decision, the zero version for none.
func (f *finish) newest(ctx context.Context) (hawser.Version, error) {
	v, err := f.conn.Agent(agent.RecordName(f.name)).ShowVersion(ctx, 0)
	if errors.Is(err, hawser.ErrNotFound) {
		return hawser.Version{}, nil
	}
	return v, err
}

// isDone reports whether the command has ended well elsewhere.
func (f *finish) isDone(ctx context.Context) (bool, error) {
	if f == nil {
		return false, nil
	}
	v, err := f.newest(ctx)
	return v.Number > f.begun && v.Labels["action"] == finished, err
}

// finishTime bounds the recording of an end: the cluster may be away just then.
const finishTime = 5 * time.Minute

// record records that the command has ended well. That is true also when the agent was lost
// meanwhile, and the sooner it is known the fewer run the command again.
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
