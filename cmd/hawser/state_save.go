// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

const (
	flagFile      = "file"
	flagExpect    = "expect-version"
	flagOverwrite = "overwrite"
	flagRequestID = "request-id"
	flagLabel     = "label"
	flagDerived   = "derived-from"
	flagFence     = "fence"
	flagConsume   = "consume"
)

func (p *program) stateSave() *cli.Command {
	return &cli.Command{
		Name: "save", Usage: "save a new version of an agent's state", ArgsUsage: "AGENT",
		Description: `The state is read from stdin or a file. The command notes the head before it
reads its input, and saves only if the head is unchanged. So it notices a concurrent
writer (exit code 4). If your state is based on an earlier restore, pass that version as
--expect-version. Empty stdin is refused.

If the outcome is unknown (exit code 6), the command prints a request id. Repeat the
command with --request-id: the save is executed only once.

Examples:
   echo '{"step":1}' | hawser state save researcher-7
   hawser state save researcher-7 -f state.json --label step=2 \
      --content-type application/json
   hawser state save researcher-8 -f state.json --expect-version 0
   hawser state save researcher-7 -f state.json --overwrite
   hawser state save researcher-7 -f state.json --consume 12 --consume 13`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "read the state from `FILE`; - is stdin"},
			&cli.Uint64Flag{Name: flagExpect, Usage: "save only if the head is version `N`; 0: only if there is none", DefaultText: "the head found at the start"},
			&cli.BoolFlag{Name: flagOverwrite, Usage: "save whatever the head is"},
			&cli.StringFlag{Name: flagRequestID, Usage: "repeat the save that printed this `ID`, unchanged"},
			&cli.StringSliceFlag{Name: flagLabel, KeepSpace: true, Usage: "record the label `KEY=VALUE`; may be given repeatedly"},
			&cli.StringFlag{Name: "content-type", Usage: "record that the state is of this `TYPE`"},
			&cli.Uint64Flag{Name: flagFence, Usage: "save under the claim with the fence `TOKEN`", DefaultText: "HAWSER_FENCE under hawser agent run"},
			&cli.BoolFlag{Name: flagForce, Usage: "end the agent's current claim, and save"},
			&cli.StringFlag{Name: "schema", Usage: "record the `SCHEMA` by which the state was written"},
			&cli.Uint64SliceFlag{Name: flagConsume, Usage: "consume message `N` of the agent's inbox with the save; may be given repeatedly"},
			&cli.StringSliceFlag{Name: flagDerived, Usage: "record that the state was computed from `AGENT@VERSION`; may be given repeatedly"},
		},
		Action: p.runStateSave,
	}
}

func (p *program) runStateSave(c *cli.Context) error {
	options, err := p.saveOptions(c)
	if err != nil {
		return err
	}
	in, err := p.openInput(c.String(flagFile), "state", hawser.MaxStateSize)
	if err != nil {
		return err
	}
	defer in.close()
	var v hawser.Version
	// Under "hawser agent run", save as the owning instance.
	err = withCalls(c, p.getenv(envInstance), func(conn *client.Client, call caller) error {
		agent := conn.Agent(c.Args().First())
		if !c.IsSet(flagExpect) && !c.Bool(flagOverwrite) && !c.IsSet(flagRequestID) {
			// Read the head before the input ends, because the input cannot reflect a later save.
			if err := call(func(ctx context.Context) error {
				head, err := headNumber(ctx, agent)
				options = append(options, client.ExpectVersion(head))
				return err
			}); err != nil {
				return err
			}
		}
		state, err := in.read()
		if err != nil {
			return err
		}
		return transfer(c, func(ctx context.Context) (err error) {
			v, err = agent.Save(ctx, state, options...)
			return err
		})
	})
	switch {
	case errors.Is(err, hawser.ErrConflict):
		return hint(err, "another writer has saved: restore that version and try again, or save anyway with --overwrite")
	case err != nil:
		return err
	}
	return p.result(c, viewVersion(v), "saved version %d of %s: %d bytes, sha256 %s\n", v.Number, escape(v.Agent.String()), v.Size, v.SHA256)
}

// headNumber returns the number of an agent's head, or 0 if it has none.
func headNumber(ctx context.Context, agent *client.Agent) (uint64, error) {
	info, err := agent.Show(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	case info.Version == nil:
		return 0, nil
	}
	return info.Version.Number, nil
}

func (p *program) saveOptions(c *cli.Context) ([]client.SaveOption, error) {
	var options []client.SaveOption
	if c.IsSet(flagExpect) {
		options = append(options, client.ExpectVersion(c.Uint64(flagExpect)))
	}
	if c.Bool(flagOverwrite) {
		options = append(options, client.Overwrite())
	}
	if c.IsSet(flagRequestID) {
		id, err := parseRequest(c, hawser.RequestSave)
		if err != nil {
			return nil, err
		}
		options = append(options, client.WithRequestID(id))
	}
	if countTrue(c.IsSet(flagExpect), c.Bool(flagOverwrite), c.IsSet(flagRequestID)) > 1 {
		return nil, usageErrorf("--%s, --%s and --%s exclude each other", flagExpect, flagOverwrite, flagRequestID)
	}
	if c.Bool(flagForce) && c.IsSet(flagFence) {
		return nil, usageErrorf("--%s and --%s exclude each other", flagForce, flagFence)
	}
	if c.Bool(flagForce) {
		options = append(options, client.Force())
	} else if fence, err := p.fence(c); err != nil {
		return nil, err
	} else if fence != 0 {
		options = append(options, client.WithFence(fence))
	}
	labels, err := labelsOf(c)
	if err != nil {
		return nil, err
	}
	options = append(options, client.Labels(labels))
	if numbers := c.Uint64Slice(flagConsume); len(numbers) > 0 {
		options = append(options, client.Consume(numbers...))
	}
	for _, text := range c.StringSlice(flagDerived) {
		ref, err := parseRef(c, text)
		if err != nil {
			return nil, err
		}
		options = append(options, client.DerivedFrom(ref))
	}
	return append(options, client.ContentType(c.String("content-type")), client.Schema(c.String("schema")), client.ReadBase()), nil
}

// fence returns the fence in --fence, or else the fence that "hawser agent run" has set for the
// agent in the first argument. It returns 0 if there is none.
func (p *program) fence(c *cli.Context) (uint64, error) {
	if c.IsSet(flagFence) {
		return c.Uint64(flagFence), nil
	}
	if p.getenv(envAgent) != c.String(flagNamespace)+"/"+c.Args().First() {
		return 0, nil
	}
	fence, err := strconv.ParseUint(p.getenv(envFence), 10, 64)
	if err != nil {
		return 0, usageErrorf("%s %q: is not a fence", envFence, p.getenv(envFence))
	}
	return fence, nil
}

// parseRequest parses --request-id, and checks that the ID belongs to the given kind of request and
// to the agent in the first argument.
func parseRequest(c *cli.Context, kind hawser.RequestKind) (hawser.RequestID, error) {
	id, err := hawser.ParseRequestID(c.String(flagRequestID))
	if err != nil {
		return id, err
	}
	agent, err := hawser.NewAgentID(c.String(flagNamespace), c.Args().First())
	if err != nil {
		return id, err
	}
	if id.Kind != kind || id.Agent != agent {
		return id, usageErrorf("--%s: it belongs to a %s of %q, not to a %s of %q", flagRequestID, id.Kind, id.Agent, kind, agent)
	}
	return id, nil
}
