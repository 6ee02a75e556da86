// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
)

// TxnCommand returns the "hawser bench txn" command.
func TxnCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "txn", Usage: "measure transactions over several agents",
		Description: `This process claims agents named bench/..., which vote yes with a new state in every
transaction. Clients begin transactions over randomly chosen agents, and wait for the
decision.

Example:
   hawser bench txn --participants 2 --clients 4 --agents 8 \
      --duration 1s -o json`,
		Flags:  append(benchFlags(), &cli.IntFlag{Name: "participants", Value: 2, Usage: "use `N` participants per transaction"}),
		Action: func(c *cli.Context) error { return runBenchTxn(env, c) },
	}
}

func runBenchTxn(env *cmdutil.Env, c *cli.Context) error {
	plan, participants := planFromFlags(c), c.Int("participants")
	if c.Int("agents") == 0 {
		plan.Agents = max(plan.Clients, participants)
	}
	check := plan
	check.Agents = max(plan.Agents, plan.Clients) // unlike the other benchmarks, this one allows more clients than agents
	if err := check.check(); err != nil {
		return err
	}
	if participants < 1 || participants > min(plan.Agents, hawser.MaxParticipants) {
		return cmdutil.UsageErrorf("--participants %d: must be between 1 and %d", participants, min(plan.Agents, hawser.MaxParticipants))
	}
	return withBench(c, benchload.ConnectionsFor(check.Agents), nil, func(conns []*client.Client) error {
		_, names := benchload.Names(plan.Agents)
		claims, _, err := acquireAll(c.Context, len(names), func(i int) (*client.Claim, error) { return conns[i%len(conns)].Agent(names[i]).Claim(c.Context) })
		if err != nil {
			return err
		}
		voting, stop := context.WithCancel(c.Context)
		var voters errgroup.Group
		for i, claim := range claims {
			voters.Go(func() error { return voteYes(voting, claim, i, plan.Size) })
		}
		r := plan.measure(c.Context, func(ctx context.Context, i, _ int) error {
			_, err := conns[i%len(conns)].Transact(ctx, client.Txn{Participants: pickTasks(names, participants)})
			return err
		})
		stop()
		if err := voters.Wait(); err != nil {
			return err
		}
		return printBench(env, c, r)
	})
}

// voteYes makes an agent vote yes with a new random state in every transaction, until ctx is
// canceled.
func voteYes(ctx context.Context, claim *client.Claim, seed, size int) error {
	state, rng := make([]byte, size), rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	err := claim.Participate(ctx, client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) {
		_, _ = rng.Read(state) // ChaCha8.Read never fails
		return state, nil
	}})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the benchmark has ended
	}
	return errors.Join(errors.New("an agent has stopped participating"), err)
}

// pickTasks returns tasks for n distinct agents, chosen at random.
func pickTasks(names []string, n int) []client.TxnTask {
	tasks := make([]client.TxnTask, 0, n)
	chosen := make(map[int]bool, n)
	for len(tasks) < n {
		if i := rand.IntN(len(names)); !chosen[i] {
			chosen[i] = true
			tasks = append(tasks, client.TxnTask{Agent: names[i]})
		}
	}
	return tasks
}
