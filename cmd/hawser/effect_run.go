// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

const (
	flagOnUnknown   = "on-unknown"
	flagFailedCode  = "failed-code"
	flagDescription = "description"
	// envEffectKey holds the idempotency key for a command under "hawser effect run".
	envEffectKey = "HAWSER_EFFECT_KEY"
)

func (p *program) effectRun() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command that must not run twice, or print its recorded output", ArgsUsage: "AGENT EFFECT COMMAND [ARG...]",
		Description: `Runs COMMAND and records what it writes to stdout, up to 1 MB, under the id
EFFECT. After COMMAND has exited with code 0, the same call prints the recorded output and
runs nothing. That holds in any process, and after a rollback of the agent. If the output
was too long, or the journal has dropped it as old, the call runs nothing and fails (exit
code 4). If the cluster is unavailable, hawser tries for up to five minutes to record the
outcome.

While another call runs COMMAND, this call says that the effect is running, and where.
With --on-unknown retry it waits for that call. Otherwise it ends as for an unknown outcome.

If COMMAND ended in any other way, or hawser died, the outcome is unknown. --on-unknown
decides what the next call does. With ask, the call fails (exit code 4) until somebody
records the outcome with "hawser effect resolve". With retry, it runs COMMAND again. With
skip, it exits with code 0 and no output. --failed-code names an exit code by which
COMMAND says that the effect did not happen and must not be retried. Later calls then fail
(exit code 4).

COMMAND gets HAWSER_EFFECT_KEY in its environment. This idempotency key is the same for
all attempts: pass it to services that accept such a key. Inside "hawser agent run" for
the same agent, the effect is begun and recorded with that claim's fence.

Examples:
   hawser effect run researcher-7 "order 4711" -- date
   hawser effect run researcher-7 "mail 12" --on-unknown retry -- env`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagOnUnknown, Value: hawser.OnUnknownAsk.String(), Usage: "what to do if the outcome is unknown: `POLICY` is ask, retry or skip"},
			&cli.IntSliceFlag{Name: flagFailedCode, Usage: "exit code `N` of COMMAND means that the effect did not happen and must not be retried; may be given repeatedly"},
			&cli.StringFlag{Name: flagDescription, Usage: "say what it is in \"hawser effect list\": `TEXT`"},
			&cli.Uint64Flag{Name: flagFence, Usage: "do it under the claim with the fence `TOKEN`", DefaultText: "HAWSER_FENCE under hawser agent run"},
			&cli.DurationFlag{Name: flagGrace, Value: 10 * time.Second, Usage: "after a signal, let COMMAND end within `TIME` before it is killed"},
		},
		Action: p.runEffect,
	}
}

func (p *program) runEffect(c *cli.Context) error {
	policy, err := parsePolicy(c.String(flagOnUnknown))
	if err != nil {
		return err
	}
	path, err := exec.LookPath(c.Args().Get(2))
	if err != nil {
		return usageErrorf("COMMAND: %v", err)
	}
	fence, err := p.fence(c)
	if err != nil {
		return err
	}
	options := []client.EffectOption{client.EffectDescription(c.String(flagDescription)), client.WithFence(fence)}
	return withCalls(c, p.getenv(envInstance), func(conn *client.Client, call caller) error {
		unread := make(chan os.Signal, 1) // an unhandled SIGPIPE would kill this process
		signal.Notify(unread, syscall.SIGPIPE)
		defer signal.Stop(unread)
		leave, err := p.enterEffect(c, conn, call, policy)
		if errors.Is(err, errRunning) && policy == hawser.OnUnknownSkip {
			say(p.stderr, "hawser: %s; it is skipped\n", escape(err.Error()))
			return nil
		}
		if err != nil {
			return err
		}
		defer leave()
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagTimeout)) // limits only the call that begins the effect
		defer cancel()
		var hasRun bool
		var end error
		output, err := conn.Agent(c.Args().First()).Effect(ctx, c.Args().Get(1), policy, func(_ context.Context, key string) (output []byte, err error) {
			hasRun = true
			output, end = p.runRecorded(c, path, key)
			if exit, ok := errors.AsType[*exitError](end); ok && slices.Contains(c.IntSlice(flagFailedCode), exit.code) {
				return nil, client.NotDone(end)
			}
			return output, end
		}, options...)
		switch {
		case !hasRun:
			return p.recall(output, explain(err, endpoints(c)))
		case end != nil:
			return explain(failure(c.Args().Get(1), end, err), endpoints(c))
		}
		return explain(err, endpoints(c))
	})
}

// failure returns end, the error of the failed command, or an error if that outcome could not be
// recorded. [client.Agent.Effect] joins both in err.
func failure(id string, end, err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) == 2 {
		return fmt.Errorf("effect %q did not happen, and that is not recorded: %w", id, joined.Unwrap()[1])
	}
	return end
}

// runRecorded runs the command of an effect, and returns its output and its error.
func (p *program) runRecorded(c *cli.Context, path, key string) ([]byte, error) {
	child := exec.Command(path, c.Args().Slice()[3:]...)
	out := &recording{also: p.childOut()}
	child.Stdin, child.Stdout, child.Stderr = p.stdin, out, p.stderr
	child.Env = append(child.Environ(), envEffectKey+"="+key)
	end := p.supervise(c.Context, child, nobody{}, limits{grace: c.Duration(flagGrace)})
	if end == nil && len(out.text) > hawser.MaxLongEffectResult {
		say(p.stderr, "hawser: the output has more than %d bytes and is not kept; the command will not run again\n", hawser.MaxLongEffectResult)
		return []byte(hawser.EffectResultNotKept), nil
	}
	return out.text, end
}

func parsePolicy(text string) (hawser.EffectPolicy, error) {
	for policy := hawser.OnUnknownAsk; policy.Valid(); policy++ {
		if policy.String() == text {
			return policy, nil
		}
	}
	return 0, usageErrorf("--%s %q: is not ask, retry or skip", flagOnUnknown, text)
}

// recall prints or returns the recorded outcome of an effect that this call did not run.
func (p *program) recall(output []byte, err error) error {
	unknown, isUnknown := errors.AsType[*hawser.UnknownEffectError](err)
	switch {
	case err == nil:
		_, err = p.stdout.Write(output)
	case isUnknown && unknown.Skipped:
		say(p.stderr, "hawser: nobody knows whether effect %s has run; it is skipped\n", escape(unknown.Effect.ID))
		return nil
	case isUnknown:
		return unknown
	}
	return err
}

// recording collects a command's output, up to one byte more than can be recorded, and copies it to
// also. Errors from also do not affect the command.
type recording struct {
	text []byte
	also io.Writer
}

// Write implements io.Writer.
func (r *recording) Write(b []byte) (int, error) {
	r.text = append(r.text, b[:min(len(b), hawser.MaxLongEffectResult+1-len(r.text))]...)
	if r.also != nil {
		if _, err := r.also.Write(b); err != nil {
			r.also = nil
		}
	}
	return len(b), nil
}

// nobody is the hold for a command that runs without a claim of this process. It is never lost.
type nobody struct{}

func (nobody) Fence() hawser.Fence           { return hawser.Fence{} }
func (nobody) Done() <-chan struct{}         { return nil }
func (nobody) Err() error                    { return nil }
func (nobody) Release(context.Context) error { return nil }
