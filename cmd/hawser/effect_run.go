// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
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
	// envEffectKey is where a command that is an effect finds the effect's key.
	envEffectKey = "HAWSER_EFFECT_KEY"
)

func (p *program) effectRun() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command that must not run twice, or print what it has printed", ArgsUsage: "AGENT EFFECT COMMAND [ARG...]",
		Description: `Runs COMMAND and records what it writes to stdout, up to 64 KiB, under the id EFFECT.
Once it has ended with exit code 0, the same call prints the recorded output and runs
nothing, in any process and after a rollback of the agent.

If it ended otherwise, or this process died, nobody knows what it did. --on-unknown says
what the next call does: ask fails until somebody records the outcome ("hawser effect
resolve", exit code 4); retry runs COMMAND again; skip ends with exit code 0 and no output.
With --failed-code, COMMAND can say that nothing happened and nothing is to happen:
later calls fail (exit code 4).

COMMAND finds HAWSER_EFFECT_KEY in its environment: the idempotency key for a service that
takes one, the same for all attempts. Under "hawser agent run" of the same agent the
effect is begun and recorded with that fence.

Examples:
   hawser effect run researcher-7 "order 4711" -- date
   hawser effect run researcher-7 "mail 12" --on-unknown retry -- env`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagOnUnknown, Value: hawser.OnUnknownAsk.String(), Usage: "if nobody knows whether it has run: `POLICY` is ask, retry or skip"},
			&cli.IntSliceFlag{Name: flagFailedCode, Usage: "exit code `N` of COMMAND says that it did not happen, and is not to; may be given repeatedly"},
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
		agent, id := conn.Agent(c.Args().First()), c.Args().Get(1)
		var e hawser.Effect
		var run bool
		err := call(func(ctx context.Context) (err error) {
			e, run, err = agent.BeginEffect(ctx, id, policy, options...)
			return err
		})
		if err != nil {
			return err
		}
		if !run {
			return p.recall(e, policy)
		}
		child := exec.Command(path, c.Args().Slice()[3:]...)
		out := &recording{also: p.childOut()}
		unread := make(chan os.Signal, 1) // a SIGPIPE that nobody takes would end this process
		signal.Notify(unread, syscall.SIGPIPE)
		defer signal.Stop(unread)
		child.Stdin, child.Stdout, child.Stderr = p.stdin, out, p.stderr
		child.Env = append(child.Environ(), envEffectKey+"="+e.Key)
		end := p.supervise(c.Context, child, nobody{}, limits{grace: c.Duration(flagGrace)})
		// What has happened is recorded, though this process is told to end.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), c.Duration(flagTimeout))
		defer cancel()
		return explain(recordEnd(ctx, c, agent, e, out, end, options), endpoints(c))
	})
}

func parsePolicy(text string) (hawser.EffectPolicy, error) {
	for policy := hawser.OnUnknownAsk; policy.Valid(); policy++ {
		if policy.String() == text {
			return policy, nil
		}
	}
	return 0, usageErrorf("--%s %q: is not ask, retry or skip", flagOnUnknown, text)
}

// recall tells how an effect ended that is not run now.
func (p *program) recall(e hawser.Effect, policy hawser.EffectPolicy) error {
	switch {
	case e.State == hawser.EffectDone:
		_, err := p.stdout.Write(e.Result)
		return err
	case e.State == hawser.EffectFailed:
		return &hawser.FailedEffectError{Effect: e}
	case policy == hawser.OnUnknownSkip:
		say(p.stderr, "hawser: nobody knows whether effect %s has run; it is skipped\n", escape(e.ID))
		return nil
	}
	return hint(&hawser.UnknownEffectError{Effect: e}, "find out by its key, %s, then record the outcome with \"hawser effect resolve\"", e.Key)
}

// recordEnd records how the command ended that was an effect, and returns that end. After an
// end that tells nothing the effect stays open.
func recordEnd(
	ctx context.Context, c *cli.Context, agent *client.Agent, e hawser.Effect, out *recording, end error, options []client.EffectOption,
) error {
	exit, ended := end.(*exitError) //nolint:errorlint // supervise returns it as it is
	switch {
	case ended && slices.Contains(c.IntSlice(flagFailedCode), exit.code):
		if _, err := agent.FailEffect(ctx, e.ID, exit.Error(), options...); err != nil {
			return fmt.Errorf("effect %q did not happen, and that is not recorded: %w", e.ID, err)
		}
		return end
	case end != nil:
		return end
	case len(out.text) > hawser.MaxEffectResult:
		err := &hawser.Error{Code: hawser.CodeTooLarge, Op: "effect", Key: e.ID, Msg: fmt.Sprintf(
			"the command has run, and its output of more than %d bytes is not recorded", hawser.MaxEffectResult)}
		return hint(err, "have it write to a file, and record the outcome with \"hawser effect resolve --done\"")
	}
	if _, err := agent.FinishEffect(ctx, e.ID, out.text, options...); err != nil {
		return fmt.Errorf("effect %q has run, and its result is not recorded: %w", e.ID, err)
	}
	return nil
}

// recording keeps what a command writes, up to a byte more than can be recorded. Whether
// anybody reads along does not matter to the command.
type recording struct {
	text []byte
	also io.Writer
}

// Write implements io.Writer.
func (r *recording) Write(b []byte) (int, error) {
	r.text = append(r.text, b[:min(len(b), hawser.MaxEffectResult+1-len(r.text))]...)
	if r.also != nil {
		if _, err := r.also.Write(b); err != nil {
			r.also = nil
		}
	}
	return len(b), nil
}

// nobody holds nothing, for a command that runs under no claim of this process.
type nobody struct{}

func (nobody) Fence() hawser.Fence           { return hawser.Fence{} }
func (nobody) Done() <-chan struct{}         { return nil }
func (nobody) Err() error                    { return nil }
func (nobody) Release(context.Context) error { return nil }
