// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) effect() *cli.Command {
	return group("effect", "run, list and resolve calls that must not happen twice",
		endedBy(p.effectRun(), syscall.SIGQUIT), p.effectList(), p.effectShow(), p.effectResolve(), p.effectForget())
}

const (
	flagOpen   = "open"
	flagDone   = "done"
	flagFailed = "failed"
	flagRetry  = "retry"
	flagBefore = "through"
)

func (p *program) effectList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the effects of an agent by their ids", ArgsUsage: "AGENT",
		Description: "An open effect was begun, and nobody has said how it ended.\n\n" +
			"Examples:\n   hawser effect list researcher-7\n   hawser effect list researcher-7 --open -o json",
		Flags:  []cli.Flag{limitFlag(), &cli.BoolFlag{Name: flagOpen, Usage: "only those that are open"}},
		Action: listed(p, effectsOf, viewEffect, effectColumns),
	}
}

var effectColumns = columns[hawser.Effect]{
	[]string{"EFFECT", "STATE", "POLICY", "ATTEMPTS", "BEGUN", "BY", "VERSION", "DESCRIPTION"},
	func(e hawser.Effect) []string {
		return []string{e.ID, effectState(e), e.Policy.String(), number(uint64(e.Attempts)), clock(e.BegunAt), e.Instance, optional(e.Version), e.Description}
	},
}

func effectsOf(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Effect, error] {
	agent := conn.Agent(c.Args().First())
	if !c.Bool(flagOpen) {
		return agent.Effects(ctx, beyond(limit))
	}
	return only(agent.Effects(ctx), func(e hawser.Effect) bool { return e.State == hawser.EffectOpen })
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

func (p *program) effectShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show an effect, or write its result to a file", ArgsUsage: "AGENT EFFECT",
		Description: "Examples:\n   hawser effect show researcher-7 charge-4711\n   hawser effect show researcher-7 charge-4711 -f receipt.json",
		Flags:       []cli.Flag{&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "write the result to `FILE`; - is stdout"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			e, err := conn.Agent(c.Args().First()).ShowEffect(ctx, c.Args().Get(1))
			if err != nil {
				return err
			}
			switch path := c.String(flagFile); {
			case path == "":
				return p.printEffect(c, e)
			case e.State != hawser.EffectDone:
				return &hawser.Error{Code: hawser.CodeNotFound, Op: "effect", Key: e.ID, Msg: "it is " + e.State.String() + " and has no result"}
			case e.ResultGone:
				return hawser.EffectResultGoneError(e.Agent, e.ID)
			case path == "-":
				_, err := p.stdout.Write(e.Result)
				return err
			default:
				return writeFile(path, e.Result)
			}
		}),
	}
}

func (p *program) printEffect(c *cli.Context, e hawser.Effect) error {
	if wantsJSON(c) {
		return p.writeJSON(viewEffect(e))
	}
	pairs := []string{
		"agent", e.Agent.String(), "effect", e.ID, "state", effectState(e), "policy", e.Policy.String(), "key", e.Key,
		"description", e.Description, "attempts", number(uint64(e.Attempts)),
		"begun", fmt.Sprintf("%s by %q, epoch %d, at version %d", clock(e.BegunAt), e.Instance, e.Epoch, e.Head),
	}
	if e.State.Finished() {
		ended := clock(e.FinishedAt)
		if e.Version != 0 {
			ended += fmt.Sprintf(" with version %d", e.Version)
		}
		pairs = append(pairs, "ended", ended)
	}
	pairs = append(pairs, "reason", e.Reason)
	if e.State == hawser.EffectDone && !e.ResultGone {
		pairs = append(pairs, "result", fmt.Sprintf("%d bytes", e.ResultSize))
	}
	return fields(p.stdout, pairs...)
}

func (p *program) effectResolve() *cli.Command {
	return &cli.Command{
		Name: "resolve", Usage: "record the outcome of an unknown effect", ArgsUsage: "AGENT EFFECT",
		Description: `First ask the other system whether the effect happened. "hawser effect show"
prints the key to look for. If the effect happened, give --done and the result that the
agent would have received. If it did not happen, give --retry to let the agent run it
again, or --failed to prevent that.

While the instance that began the effect owns the agent, the effect may still be running,
so the command needs --force. A done effect stays done, but --done can replace a result
that is gone.

Examples:
   hawser effect resolve researcher-7 charge-4711 --done -f receipt.json \
      --reason "found at the bank"
   hawser effect resolve researcher-7 mail-12 --failed "no such address" \
      --reason "the mail server's log"
   hawser effect resolve researcher-7 mail-13 --retry \
      --reason "the mail server never saw it"`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: flagDone, Usage: "it has happened"},
			&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "with --done: read the result from `FILE`; - is stdin", DefaultText: "no result"},
			&cli.StringFlag{Name: flagFailed, Usage: "it did not happen and must not run again: tell the agent `WHY`"},
			&cli.BoolFlag{Name: flagRetry, Usage: "it did not happen, and the agent should run it again"},
			&cli.StringFlag{Name: flagReason, Usage: "say how you found out: `TEXT`; required, except with --failed"},
			&cli.BoolFlag{Name: flagForce, Usage: "even while the instance that began the effect owns the agent"},
		},
		Action: func(c *cli.Context) error {
			r, err := p.resolution(c)
			if err != nil {
				return err
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				e, err := conn.Agent(c.Args().First()).ResolveEffect(ctx, c.Args().Get(1), r)
				if err != nil {
					return err
				}
				return p.printEffect(c, e)
			})
		},
	}
}

// resolution returns the resolution that the flags describe.
func (p *program) resolution(c *cli.Context) (client.Resolution, error) {
	r := client.Resolution{Force: c.Bool(flagForce), Reason: c.String(flagReason)}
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
	case countTrue(c.Bool(flagDone), c.IsSet(flagFailed), c.Bool(flagRetry)) != 1:
		return r, usageErrorf("one of --%s, --%s and --%s says how it ended", flagDone, flagFailed, flagRetry)
	case c.IsSet(flagFile) && r.State != hawser.EffectDone:
		return r, usageErrorf("--%s is the result of an effect that is --%s", flagFile, flagDone)
	case r.State != hawser.EffectFailed:
		if err := needReason(c); err != nil {
			return r, err
		}
	}
	if path := c.String(flagFile); path != "" {
		result, err := p.readInput(path, "result", hawser.MaxEffectResult)
		if err != nil {
			return r, err
		}
		r.Result = result
	}
	return r, nil
}

func (p *program) effectForget() *cli.Command {
	return &cli.Command{
		Name: "forget", Usage: "remove effects that ended long ago", ArgsUsage: "AGENT",
		Description: `Removes the effects that had ended by the version in --through. Open,
rolled-back and inherited effects stay. A forgotten effect runs again if the agent uses
its id again. So never choose a version newer than the oldest version to which you may
still roll back. A journal also makes room automatically.

Examples:
   hawser effect forget researcher-7 --through 4000`,
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: flagBefore, Usage: "remove effects that had ended by version `N`; required"},
			&cli.Uint64Flag{Name: flagFence, Usage: "do it only while the claim with the fence `TOKEN` lasts"},
		},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if c.Uint64(flagBefore) == 0 {
				return usageErrorf("--%s is missing", flagBefore)
			}
			agent := conn.Agent(c.Args().First())
			n, err := agent.ForgetEffects(ctx, c.Uint64(flagBefore), client.WithFence(c.Uint64(flagFence)))
			if err != nil {
				return err
			}
			return p.printf("%d effects of %s are forgotten\n", n, escape(agent.ID().String()))
		}),
	}
}
