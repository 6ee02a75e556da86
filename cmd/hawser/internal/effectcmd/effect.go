// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effectcmd

import (
	"context"
	"fmt"
	"iter"
	"math"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Command returns the "hawser effect" command.
func Command(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("effect", "run, list and resolve calls that must not happen twice",
		cmdutil.CancelOnSignals(runCommand(env), syscall.SIGQUIT), listCommand(env), showCommand(env), resolveCommand(env), forgetCommand(env))
}

const (
	flagOpen    = "open"
	flagDone    = "done"
	flagFailed  = "failed"
	flagRetry   = "retry"
	flagAttempt = "attempt"
	flagThrough = "through"
)

func listCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the effects of an agent, sorted by ID", ArgsUsage: "AGENT",
		Description: "An open effect has begun, but its outcome has not been recorded.\n\n" +
			"Examples:\n   hawser effect list researcher-7\n   hawser effect list researcher-7 --open -o json",
		Flags:  []cli.Flag{cmdutil.LimitFlag(), &cli.BoolFlag{Name: flagOpen, Usage: "list only open effects"}},
		Action: cmdutil.ListAction(env, listEffects, cmdutil.NewEffectView, EffectColumns),
	}
}

// EffectColumns are the columns of "hawser effect list".
var EffectColumns = cmdutil.Columns[hawser.Effect]{
	Header: []string{"EFFECT", "STATE", "POLICY", "ATTEMPTS", "BEGUN", "BY", "VERSION", "DESCRIPTION"},
	Row: func(e hawser.Effect) []string {
		return []string{e.ID, effectState(e), e.Policy.String(), cmdutil.FormatUint(uint64(e.Attempts)), cmdutil.FormatTime(e.BegunAt), e.Instance, cmdutil.FormatNonZero(e.Version), e.Description}
	},
}

func listEffects(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Effect, error] {
	agent := conn.Agent(c.Args().First())
	if !c.Bool(flagOpen) {
		return agent.Effects(ctx, cmdutil.LimitPlusOne(limit))
	}
	return cmdutil.Filter(agent.Effects(ctx), func(e hawser.Effect) bool { return e.State == hawser.EffectOpen })
}

// effectState returns a short description of an effect's state.
func effectState(e hawser.Effect) string {
	state := e.State.String()
	if e.Resolved {
		state += ", by hand"
	}
	if e.ResultGone {
		state += ", result gone"
	}
	if e.Inherited {
		state += ", inherited"
	}
	return state
}

func showCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show an effect, or write its result to a file", ArgsUsage: "AGENT EFFECT",
		Description: "Examples:\n   hawser effect show researcher-7 charge-4711\n   hawser effect show researcher-7 charge-4711 -f receipt.json",
		Flags:       []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write the result to `FILE`; - is stdout"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			e, err := conn.Agent(c.Args().First()).ShowEffect(ctx, c.Args().Get(1))
			if err != nil {
				return err
			}
			return ShowEffect(env, c, e)
		}),
	}
}

// ShowEffect prints an effect, or writes its result to the file in --file.
func ShowEffect(env *cmdutil.Env, c *cli.Context, e hawser.Effect) error {
	switch path := c.String(cmdutil.FlagFile); {
	case path == "":
		return printEffect(env, c, e)
	case e.State != hawser.EffectDone:
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "effect", Key: e.ID, Msg: "the effect is " + e.State.String() + " and has no result"}
	case e.ResultGone:
		return hawser.EffectResultGoneError(e.Agent, e.ID)
	case path == "-":
		_, err := env.Stdout.Write(e.Result)
		return err
	default:
		return cmdutil.WriteFile(path, e.Result)
	}
}

func printEffect(env *cmdutil.Env, c *cli.Context, e hawser.Effect) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(cmdutil.NewEffectView(e))
	}
	pairs := []string{
		"agent", e.Agent.String(), "effect", e.ID, "state", effectState(e), "policy", e.Policy.String(), "key", e.Key,
		"description", e.Description, "attempts", cmdutil.FormatUint(uint64(e.Attempts)),
		"begun", fmt.Sprintf("%s by %q, epoch %d, at version %d", cmdutil.FormatTime(e.BegunAt), e.Instance, e.Epoch, e.Head),
	}
	if e.State.Finished() {
		ended := cmdutil.FormatTime(e.FinishedAt)
		if e.Version != 0 {
			ended += fmt.Sprintf(" with version %d", e.Version)
		}
		pairs = append(pairs, "ended", ended)
	}
	pairs = append(pairs, "reason", e.Reason)
	if e.State == hawser.EffectDone && !e.ResultGone {
		pairs = append(pairs, "result", fmt.Sprintf("%d bytes", e.ResultSize))
	}
	return cmdutil.WriteFields(env.Stdout, pairs...)
}

func resolveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "resolve", Usage: "record the outcome of an unknown effect", ArgsUsage: "AGENT EFFECT",
		Description: `First check in the external system whether the effect happened. "hawser effect show"
prints the key to search for. If the effect happened, pass --done and the result that the
agent would have received. If it did not happen, pass --retry to let the agent run it
again, or --failed to prevent that.

While the instance that began the effect owns the agent, the effect may still be running,
so the command needs --force. A done effect stays done, but --done can replace a result
that is no longer stored.

A resolution concerns one attempt, by default the attempt that is current when the command
starts. Pass --attempt if the agent may have begun another attempt since you checked. The
command then fails instead of resolving that attempt.

Examples:
   hawser effect resolve researcher-7 charge-4711 --done -f receipt.json \
      --reason "found at the bank"
   hawser effect resolve researcher-7 mail-12 --failed "no such address" \
      --reason "the mail server's log"
   hawser effect resolve researcher-7 mail-13 --retry \
      --reason "the mail server never saw it"`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: flagDone, Usage: "the effect happened"},
			&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "with --done: read the result from `FILE`; - is stdin", DefaultText: "no result"},
			&cli.StringFlag{Name: flagFailed, Usage: "the effect did not happen and must not be retried; the agent receives `WHY` as the error"},
			&cli.BoolFlag{Name: flagRetry, Usage: "the effect did not happen, and the agent should run it again"},
			&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` that records how you determined the outcome; required, except with --failed"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "resolve even if the instance that began the effect still owns the agent"},
			&cli.Uint64Flag{Name: flagAttempt, Usage: "resolve only attempt `N` of the effect", DefaultText: "the current attempt"},
		},
		Action: func(c *cli.Context) error {
			r, err := resolutionFromFlags(env, c)
			if err != nil {
				return err
			}
			return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
				e, err := conn.Agent(c.Args().First()).ResolveEffect(ctx, c.Args().Get(1), r)
				if err != nil {
					return err
				}
				return printEffect(env, c, e)
			})
		},
	}
}

// resolutionFromFlags returns the resolution that the flags describe.
func resolutionFromFlags(env *cmdutil.Env, c *cli.Context) (client.Resolution, error) {
	r := client.Resolution{Force: c.Bool(cmdutil.FlagForce), Reason: c.String(cmdutil.FlagReason)}
	attempt := c.Uint64(flagAttempt)
	if c.IsSet(flagAttempt) && (attempt == 0 || attempt > math.MaxUint32) {
		return r, cmdutil.UsageErrorf("--%s must be from 1 to %d, not %d", flagAttempt, uint32(math.MaxUint32), attempt)
	}
	r.Attempt = uint32(attempt)
	if c.Bool(flagDone) {
		r.State = hawser.EffectDone
	}
	if c.IsSet(flagFailed) {
		r.State = hawser.EffectFailed
		if r.Reason == "" {
			r.Reason = c.String(flagFailed)
		} else {
			r.Reason = c.String(flagFailed) + " (" + r.Reason + ")"
		}
	}
	if c.Bool(flagRetry) {
		r.State = hawser.EffectRetry
	}
	switch {
	case cmdutil.CountTrue(c.Bool(flagDone), c.IsSet(flagFailed), c.Bool(flagRetry)) != 1:
		return r, cmdutil.UsageErrorf("specify exactly one of --%s, --%s and --%s", flagDone, flagFailed, flagRetry)
	case c.IsSet(cmdutil.FlagFile) && r.State != hawser.EffectDone:
		return r, cmdutil.UsageErrorf("--%s requires --%s", cmdutil.FlagFile, flagDone)
	case r.State != hawser.EffectFailed:
		if err := cmdutil.RequireReason(c); err != nil {
			return r, err
		}
	}
	if path := c.String(cmdutil.FlagFile); path != "" {
		result, err := env.ReadInput(path, "result", hawser.MaxEffectResult)
		if err != nil {
			return r, err
		}
		r.Result = result
	}
	return r, nil
}

func forgetCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "forget", Usage: "remove old completed effects", ArgsUsage: "AGENT",
		Description: `Removes the effects that had ended by the version in --through. Open,
rolled-back and inherited effects are kept. A forgotten effect runs again if the agent reuses
its ID, so never choose a version newer than the oldest version that you may still roll
back to. The journal also frees space automatically.

Examples:
   hawser effect forget researcher-7 --through 4000`,
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: flagThrough, Usage: "remove effects that had ended by version `N`; required"},
			&cli.Uint64Flag{Name: cmdutil.FlagFence, Usage: "fail unless the claim with the fence `TOKEN` is current"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if c.Uint64(flagThrough) == 0 {
				return cmdutil.UsageErrorf("--%s is missing", flagThrough)
			}
			agent := conn.Agent(c.Args().First())
			n, err := agent.ForgetEffects(ctx, c.Uint64(flagThrough), client.WithFence(c.Uint64(cmdutil.FlagFence)))
			if err != nil {
				return err
			}
			return env.Result(c, struct {
				Namespace string `json:"namespace"`
				Agent     string `json:"agent"`
				Forgotten uint64 `json:"forgotten"`
			}{agent.ID().Namespace, agent.ID().Name, n}, "%d effects of %s are forgotten\n", n, cmdutil.Escape(agent.ID().String()))
		}),
	}
}
