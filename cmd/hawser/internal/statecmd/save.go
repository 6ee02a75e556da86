// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

const (
	flagOverwrite = "overwrite"
	flagDerived   = "derived-from"
	flagConsume   = "consume"
)

// SaveCommand returns the "hawser state save" command.
func SaveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "save", Usage: "save a new version of an agent's state", ArgsUsage: "AGENT",
		Description: `The state is read from stdin or a file. The command reads the head before its
input, and saves only if the head is unchanged. A concurrent writer therefore causes a
conflict (exit code 4). If your state is based on an earlier restore, pass that version as
--expect-version. Empty stdin is rejected.

The new version keeps the head's schema, content type and wake time, unless a flag replaces
or removes them. It has no other labels of the head, except in a durable run.

If the outcome is unknown (exit code 6), the command prints a request ID. Repeat the
command with --request-id: the save is executed only once.

Examples:
   echo '{"step":1}' | hawser state save researcher-7
   hawser state save researcher-7 -f state.json --label step=2 \
      --content-type application/json
   hawser state save researcher-8 -f state.json --expect-version 0
   hawser state save researcher-7 -f state.json --overwrite
   hawser state save researcher-7 -f state.json --consume 12 --consume 13`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "read the state from `FILE`; - is stdin"},
			&cli.Uint64Flag{Name: cmdutil.FlagExpectVersion, Usage: "save only if the head is version `N`; 0 requires that the agent has no version", DefaultText: "the head when the command starts"},
			&cli.BoolFlag{Name: flagOverwrite, Usage: "save regardless of the current head"},
			&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the save that printed this request `ID`, with the same state and arguments"},
			&cli.StringSliceFlag{Name: cmdutil.FlagLabel, KeepSpace: true, Usage: "record the label `KEY=VALUE`; can be repeated"},
			cmdutil.EncodedLabelFlag(),
			cmdutil.TagFlag("replace the agent's tags with `TAG`"),
			&cli.Uint64Flag{Name: flagOrder, Usage: "with --tag: sort the agent by `N` in lists by tag", DefaultText: "its creation time in Unix microseconds"},
			&cli.BoolFlag{Name: flagClearTags, Usage: "remove the agent's tags, which a save otherwise keeps"},
			&cli.StringFlag{Name: flagContentType, Usage: "record the content `TYPE` of the state; \"\" removes it", DefaultText: "the head's"},
			&cli.Uint64Flag{Name: cmdutil.FlagFence, Usage: "save under the claim with the fence `TOKEN`", DefaultText: "HAWSER_FENCE under hawser agent run"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "end the agent's current claim, and save"},
			&cli.StringFlag{Name: flagSchema, Usage: "record the `SCHEMA` of the state; \"\" removes it", DefaultText: "the head's"},
			&cli.BoolFlag{Name: flagClearWake, Usage: "remove the agent's wake time, which a save otherwise keeps"},
			&cli.Uint64SliceFlag{Name: flagConsume, Usage: "consume message `N` of the agent's inbox with the save; can be repeated"},
			&cli.StringSliceFlag{Name: flagDerived, Usage: "record that the state was computed from `AGENT@VERSION`; can be repeated"},
		},
		Action: func(c *cli.Context) error { return runStateSave(env, c) },
	}
}

func runStateSave(env *cmdutil.Env, c *cli.Context) error {
	options, err := saveOptions(env, c)
	if err != nil {
		return err
	}
	labels, err := cmdutil.LabelsFromFlag(c)
	if err != nil {
		return err
	}
	if _, hasWake := labels[hawser.LabelWake]; hasWake && c.Bool(flagClearWake) {
		return cmdutil.UsageErrorf("--%s and the label %s are mutually exclusive", flagClearWake, hawser.LabelWake)
	}
	in, err := env.OpenInput(c.String(cmdutil.FlagFile), "state", hawser.MaxStateSize)
	if err != nil {
		return err
	}
	defer in.Close()
	var v hawser.Version
	// Under "hawser agent run", save as the owning instance.
	err = cmdutil.WithCalls(c, env.Getenv(cmdutil.EnvInstance), func(conn *client.Client, call cmdutil.Caller) error {
		agent := conn.Agent(c.Args().First())
		var head hawser.Version
		readHead := func(ctx context.Context) (err error) {
			head, err = headOf(ctx, agent)
			return err
		}
		hasCondition := c.IsSet(cmdutil.FlagExpectVersion) || c.Bool(flagOverwrite) || c.IsSet(cmdutil.FlagRequestID)
		if !hasCondition {
			// Read the agent's head version now, before the input has been read to its end. The
			// input cannot be based on a version that another writer saves later, so such a save
			// must cause a conflict.
			if err := call(readHead); err != nil {
				return err
			}
			options = append(options, client.ExpectVersion(head.Number))
		}
		state, err := in.Read()
		if err != nil {
			return err
		}
		if hasCondition { // the input may take long, and the save follows the version that is the head afterwards
			if err := call(readHead); err != nil {
				return unsettled(c, err)
			}
		}
		options = append(options, metadataOptions(c, head, labels)...)
		return cmdutil.CallTransfer(c, func(ctx context.Context) (err error) {
			v, err = agent.Save(ctx, state, options...)
			return err
		})
	})
	switch {
	case errors.Is(err, hawser.ErrConflict):
		return cmdutil.WithHint(err, "another writer has saved: restore that version and try again, or save anyway with --overwrite")
	case err != nil:
		return err
	}
	return env.Result(c, cmdutil.NewVersionView(v), "saved version %d of %s: %d bytes, sha256 %s\n", v.Number, cmdutil.Escape(v.Agent.String()), v.Size, v.SHA256)
}

// unsettled returns the error of a save that failed before it was sent. If the save is a retry and the
// cluster is unavailable, the outcome of the earlier attempt is still unknown.
func unsettled(c *cli.Context, cause error) error {
	if !c.IsSet(cmdutil.FlagRequestID) || cmdutil.ExitCode(cause) != cmdutil.ExitUnavailable {
		return cause
	}
	id, err := cmdutil.ParseRequestID(c, hawser.RequestSave)
	if err != nil {
		return err
	}
	return &hawser.UnknownOutcomeError{RequestID: id, Err: cause}
}

func saveOptions(env *cmdutil.Env, c *cli.Context) ([]client.SaveOption, error) {
	var options []client.SaveOption
	if c.IsSet(cmdutil.FlagExpectVersion) {
		options = append(options, client.ExpectVersion(c.Uint64(cmdutil.FlagExpectVersion)))
	}
	if c.Bool(flagOverwrite) {
		options = append(options, client.Overwrite())
	}
	if c.IsSet(cmdutil.FlagRequestID) {
		id, err := cmdutil.ParseRequestID(c, hawser.RequestSave)
		if err != nil {
			return nil, err
		}
		options = append(options, client.WithRequestID(id))
	}
	if cmdutil.CountTrue(c.IsSet(cmdutil.FlagExpectVersion), c.Bool(flagOverwrite), c.IsSet(cmdutil.FlagRequestID)) > 1 {
		return nil, cmdutil.UsageErrorf("--%s, --%s and --%s are mutually exclusive", cmdutil.FlagExpectVersion, flagOverwrite, cmdutil.FlagRequestID)
	}
	if c.Bool(cmdutil.FlagForce) && c.IsSet(cmdutil.FlagFence) {
		return nil, cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", cmdutil.FlagForce, cmdutil.FlagFence)
	}
	if c.Bool(cmdutil.FlagForce) {
		options = append(options, client.Force())
	} else if fence, err := cmdutil.FenceFromFlag(env, c); err != nil {
		return nil, err
	} else if fence != 0 {
		options = append(options, client.WithFence(fence))
	}
	options = append(options, tagOptions(c)...)
	if numbers := c.Uint64Slice(flagConsume); len(numbers) > 0 {
		options = append(options, client.Consume(numbers...))
	}
	for _, text := range c.StringSlice(flagDerived) {
		ref, err := cmdutil.ParseVersionRef(c, text)
		if err != nil {
			return nil, err
		}
		options = append(options, client.DerivedFrom(ref))
	}
	return append(options, client.ReadBase()), nil
}

const (
	flagOrder     = "order"
	flagClearTags = "clear-tags"
)

func tagOptions(c *cli.Context) (options []client.SaveOption) {
	if c.IsSet(cmdutil.FlagTag) || c.Bool(flagClearTags) {
		options = append(options, client.Tags(c.StringSlice(cmdutil.FlagTag)...))
	}
	if c.IsSet(flagOrder) {
		options = append(options, client.Order(c.Uint64(flagOrder)))
	}
	return options
}
