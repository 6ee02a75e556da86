// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effectcmd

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
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/subprocess"
)

const (
	flagOnUnknown   = "on-unknown"
	flagFailedCode  = "failed-code"
	flagDescription = "description"
)

func runCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command that must not run twice, or print its recorded output", ArgsUsage: "AGENT EFFECT COMMAND [ARG...]",
		Description: `Runs COMMAND and records its stdout, up to 16 MiB, under the ID EFFECT. After COMMAND has
exited with code 0, the same call prints the recorded output and runs nothing. This applies
in any process, and after a rollback of the agent. If the output was too long, or has
expired from the journal, the call runs nothing and fails (exit code 4). If the cluster is
unavailable, hawser retries recording the outcome for up to five minutes.

While another call is running COMMAND, this call reports which instance runs the effect.
With --on-unknown retry it waits for that call. Otherwise it treats the outcome as unknown.

If COMMAND ended in any other way, or hawser crashed, the outcome is unknown. --on-unknown
determines what the next call does. With ask, the call fails (exit code 4) until you
record the outcome with "hawser effect resolve". With retry, it runs COMMAND again. With
skip, it exits with code 0 and no output. --failed-code specifies an exit code of COMMAND
that means the effect did not happen and must not be retried. Later calls then fail
(exit code 4).

COMMAND gets HAWSER_EFFECT_KEY in its environment. This idempotency key is the same for
all attempts: pass it to services that accept such a key. Inside "hawser agent run" for
the same agent, the effect is begun and recorded with that claim's fence.

Examples:
   hawser effect run researcher-7 "order 4711" -- date
   hawser effect run researcher-7 "mail 12" --on-unknown retry -- env`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagOnUnknown, Value: hawser.OnUnknownAsk.String(), Usage: "what to do if the outcome is unknown: `POLICY` is ask, retry or skip"},
			&cli.IntSliceFlag{Name: flagFailedCode, Usage: "exit code `N` of COMMAND means that the effect did not happen and must not be retried; can be repeated"},
			&cli.StringFlag{Name: flagDescription, Usage: "`TEXT` that describes the effect in \"hawser effect list\""},
			&cli.Uint64Flag{Name: cmdutil.FlagFence, Usage: "run under the claim with the fence `TOKEN`", DefaultText: "HAWSER_FENCE under hawser agent run"},
			&cli.DurationFlag{Name: cmdutil.FlagGrace, Value: 10 * time.Second, Usage: "after a signal, wait this `TIME` for COMMAND to exit before killing it"},
		},
		Action: func(c *cli.Context) error { return runEffect(env, c) },
	}
}

func runEffect(env *cmdutil.Env, c *cli.Context) error {
	policy, err := parsePolicy(c.String(flagOnUnknown))
	if err != nil {
		return err
	}
	path, err := exec.LookPath(c.Args().Get(2))
	if err != nil {
		return cmdutil.UsageErrorf("COMMAND: %v", err)
	}
	fence, err := cmdutil.FenceFromFlag(env, c)
	if err != nil {
		return err
	}
	options := []client.EffectOption{client.EffectDescription(c.String(flagDescription)), client.WithFence(fence)}
	return cmdutil.WithCalls(c, env.Getenv(cmdutil.EnvInstance), func(conn *client.Client, call cmdutil.Caller) error {
		sigpipe := make(chan os.Signal, 1) // an unhandled SIGPIPE would kill this process
		signal.Notify(sigpipe, syscall.SIGPIPE)
		defer signal.Stop(sigpipe)
		unlock, err := lockEffect(env, c, conn, call, policy)
		if errors.Is(err, errRunning) && policy == hawser.OnUnknownSkip {
			cmdutil.Notef(env.Stderr, "hawser: %s; skipping the effect\n", cmdutil.Escape(err.Error()))
			return nil
		}
		if err != nil {
			return err
		}
		defer unlock()
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout)) // limits only the call that begins the effect
		defer cancel()
		var hasRun bool
		var end error
		output, err := conn.Agent(c.Args().First()).Effect(ctx, c.Args().Get(1), policy, func(_ context.Context, key string) (output []byte, err error) {
			hasRun = true
			output, end = runRecorded(env, c, path, key)
			if exit, ok := errors.AsType[*cmdutil.ExitError](end); ok && slices.Contains(c.IntSlice(flagFailedCode), exit.Code) {
				return nil, client.NotDone(end)
			}
			return output, end
		}, options...)
		switch {
		case !hasRun:
			return replayOutcome(env, output, cmdutil.Explain(err, cmdutil.Endpoints(c)))
		case end != nil:
			return cmdutil.Explain(commandError(c.Args().Get(1), end, err), cmdutil.Endpoints(c))
		}
		return cmdutil.Explain(err, cmdutil.Endpoints(c))
	})
}

// commandError returns the error to report for a failed command. That is normally the command's own
// error, which is the argument end. If err, the result of [client.Agent.Effect], shows that
// recording the outcome failed, commandError reports that failure instead.
func commandError(id string, end, err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) == 2 {
		return fmt.Errorf("effect %q did not happen, but recording that outcome failed: %w", id, joined.Unwrap()[1])
	}
	return end
}

// runRecorded runs the command of an effect, and returns its output and its error.
func runRecorded(env *cmdutil.Env, c *cli.Context, path, key string) ([]byte, error) {
	child := exec.Command(path, c.Args().Slice()[3:]...)
	out := &outputRecorder{tee: env.RawStdout()}
	child.Stdin, child.Stdout, child.Stderr = env.Stdin, out, env.Stderr
	child.Env = append(child.Environ(), cmdutil.EnvEffectKey+"="+key)
	end := subprocess.Run(c.Context, env, child, noHold{}, subprocess.Timeouts{Grace: c.Duration(cmdutil.FlagGrace)})
	return out.text, end
}

func parsePolicy(text string) (hawser.EffectPolicy, error) {
	for policy := hawser.OnUnknownAsk; policy.Valid(); policy++ {
		if policy.String() == text {
			return policy, nil
		}
	}
	return 0, cmdutil.UsageErrorf("--%s %q: must be ask, retry or skip", flagOnUnknown, text)
}

// replayOutcome prints or returns the recorded outcome of an effect that this call did not run.
func replayOutcome(env *cmdutil.Env, output []byte, err error) error {
	unknown, isUnknown := errors.AsType[*hawser.UnknownEffectError](err)
	switch {
	case err == nil:
		_, err = env.Stdout.Write(output)
	case isUnknown && unknown.Skipped:
		cmdutil.Notef(env.Stderr, "hawser: the outcome of effect %s is unknown; skipping the effect\n", cmdutil.Escape(unknown.Effect.ID))
		return nil
	case isUnknown:
		return unknown
	}
	return err
}

// outputRecorder collects a command's output, and also copies it to another writer, whose errors do
// not affect the command. It keeps one byte more than an effect can record, so that overflow can be
// detected.
type outputRecorder struct {
	text []byte
	tee  io.Writer
}

// Write implements io.Writer.
func (r *outputRecorder) Write(b []byte) (int, error) {
	r.text = append(r.text, b[:min(len(b), hawser.MaxLongEffectResult+1-len(r.text))]...)
	if r.tee != nil {
		if _, err := r.tee.Write(b); err != nil {
			r.tee = nil
		}
	}
	return len(b), nil
}

// noHold is a [cmdutil.Hold] that is never lost. It is used for a command that needs no claim or
// lock.
type noHold struct{}

func (noHold) Fence() hawser.Fence           { return hawser.Fence{} }
func (noHold) Done() <-chan struct{}         { return nil }
func (noHold) Err() error                    { return nil }
func (noHold) Release(context.Context) error { return nil }
