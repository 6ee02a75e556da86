// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effectcmd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/async"
)

// The journal does not know whether the process that began an effect is alive. So "effect run"
// holds a lock from before the effect begins until its outcome is recorded. The lock is only
// informational: the journal alone decides which process may run the command.

// effectPollInterval is the interval at which a waiting call checks whether the lock holder has begun or
// finished the effect.
const effectPollInterval = 250 * time.Millisecond

var errRunning = errors.New("is running")

// effectLock returns the name of an effect's lock. The name is below the agent's name, so the
// agent's access rules cover it.
func effectLock(agent hawser.AgentID, effect string) string {
	sum := sha256.Sum256([]byte(effect))
	return fmt.Sprintf("%s/hawser-effect-%x", agent.Name, sum[:8])
}

// lockEffect acquires the effect's lock if this call may run the command. While another call runs
// the command, it returns an error that matches errRunning, or waits if the policy is to retry.
func lockEffect(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller, policy hawser.EffectPolicy) (unlock func(), err error) {
	agent, id := conn.Agent(c.Args().First()), c.Args().Get(1)
	name := effectLock(agent.ID(), id)
	if len(name) > hawser.MaxAgentName {
		return func() {}, nil
	}
	for notified := false; ; {
		var lock *client.Lock
		var running error
		err := call(func(ctx context.Context) error {
			e, err := agent.ShowEffect(ctx, id)
			if err != nil && !errors.Is(err, hawser.ErrNotFound) || e.State.Finished() {
				return err
			}
			if e.State == hawser.EffectOpen {
				if running, err = runningError(ctx, conn, name, e); running != nil || err != nil || policy != hawser.OnUnknownRetry {
					return err
				}
			}
			lock, err = conn.Lock(ctx, name, client.NoWait())
			return err
		})
		switch {
		case lock != nil:
			return keepLock(c, conn, name, lock), nil
		case running != nil && policy != hawser.OnUnknownRetry:
			return nil, cmdutil.WithHint(running, "repeat the command later to learn the outcome")
		case running != nil && !notified:
			notified = true
			cmdutil.Notef(env.Stderr, "hawser: %s; waiting for it to finish\n", cmdutil.Escape(running.Error()))
		case running == nil && !errors.Is(err, hawser.ErrBusy):
			return func() {}, err
		}
		if !async.Sleep(c.Context, effectPollInterval) {
			return nil, c.Err()
		}
	}
}

// runningError returns an error that names the instance running an open effect, or nil if no
// process holds the effect's lock.
func runningError(ctx context.Context, conn *client.Client, lock string, e hawser.Effect) (running, err error) {
	for h, err := range conn.Holdings(ctx, hawser.ResourceLock, lock) {
		if err != nil {
			return nil, err
		}
		if h.Resource.Name.Name == lock && len(h.Holders) > 0 {
			return &hawser.Error{
				Code: hawser.CodeBusy, Op: "effect", Key: e.Agent.String() + " " + e.ID,
				Err: fmt.Errorf("the effect %w on instance %q, started at %s", errRunning, h.Holders[0].Instance, cmdutil.FormatTime(e.BegunAt)),
			}, nil
		}
	}
	return nil, nil
}

// keepLock holds a lock until unlock is called. It reacquires the lock after an outage, while the
// command keeps running.
func keepLock(c *cli.Context, conn *client.Client, name string, lock *client.Lock) (unlock func()) {
	base := context.WithoutCancel(c.Context) // keep the lock after a signal, because the command may still run for --grace
	ctx, stop := context.WithCancel(base)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for async.Sleep(ctx, effectPollInterval) {
			if lock.Err() == nil {
				continue
			}
			if again, err := conn.Lock(ctx, name); err == nil {
				lock = again
			}
		}
	}()
	return func() {
		stop()
		<-ended
		ctx, cancel := context.WithTimeout(base, hawser.DefaultTTL)
		defer cancel()
		_ = lock.Release(ctx) // on failure, the lock expires after its TTL
	}
}
