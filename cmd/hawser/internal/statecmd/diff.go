// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// DiffCommand returns the "hawser state diff" command.
func DiffCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "show the differences between two versions", ArgsUsage: "AGENT FROM TO",
		Description: `For JSON states, lists the paths (RFC 6901) that were added, removed or changed. The
items of lists are aligned, and a long text has one row for each changed passage. For other
states, lists the byte ranges that differ, and the changed passages of text. With --exit-code
the exit code is 1 if the versions differ. AGENT@FROM AGENT@TO selects the same versions.

Examples:
   hawser state diff researcher-7 1 2
   hawser state diff researcher-7 1 2 --full -o json`,
		Flags: []cli.Flag{cmdutil.ExitCodeFlag(), cmdutil.FullFlag()},
		Action: func(c *cli.Context) error {
			from, to, err := DiffArguments(c)
			if err != nil {
				return err
			}
			return cmdutil.WithTransfer(c, func(ctx context.Context, conn *client.Client) error {
				d, err := conn.Agent(c.Args().First()).Diff(ctx, from, to, cmdutil.DiffOptions(c)...)
				if err != nil {
					return err
				}
				return ShowDiff(env, c, d)
			})
		},
	}
}

// ExpandVersionPair rewrites AGENT@FROM AGENT@TO for a command whose usage ends in AGENT FROM TO. It
// returns other arguments unchanged.
func ExpandVersionPair(usage string, arguments []string) ([]string, error) {
	n := len(arguments)
	if !strings.HasSuffix(usage, "AGENT FROM TO") || n != len(strings.Fields(usage))-1 {
		return arguments, nil
	}
	agent, from := cmdutil.CutVersion(arguments[n-2])
	other, to := cmdutil.CutVersion(arguments[n-1])
	if from == 0 || to == 0 {
		return arguments, nil
	}
	if agent != other {
		return nil, cmdutil.UsageErrorf("both versions must belong to one agent, but the names are %q and %q", agent, other)
	}
	return slices.Concat(arguments[:n-2], []string{agent, cmdutil.FormatUint(from), cmdutil.FormatUint(to)}), nil
}

// DiffArguments parses the last two arguments as version numbers.
func DiffArguments(c *cli.Context) (from, to uint64, err error) {
	if from, err = versionArgument(c, c.NArg()-2); err != nil {
		return 0, 0, err
	}
	to, err = versionArgument(c, c.NArg()-1)
	return from, to, err
}

// ShowDiff prints the differences between two versions, and applies --exit-code.
func ShowDiff(env *cmdutil.Env, c *cli.Context, d client.Diff) error {
	if err := printStateDiff(env, c, d); err != nil {
		return err
	}
	return cmdutil.DiffResult(c, len(d.Changes)+len(d.Ranges) > 0)
}

// versionArgument parses argument i as a version number.
func versionArgument(c *cli.Context, i int) (uint64, error) {
	n, err := strconv.ParseUint(c.Args().Get(i), 10, 64)
	if err != nil {
		return 0, cmdutil.UsageErrorf("invalid version number %q: FROM and TO are numbers; \"state show\" with --%s prints the number for a time",
			c.Args().Get(i), cmdutil.FlagAt)
	}
	if n == 0 {
		return 0, cmdutil.UsageErrorf("invalid version number %q: version numbers start at 1", c.Args().Get(i))
	}
	return n, nil
}

func printStateDiff(env *cmdutil.Env, c *cli.Context, d client.Diff) error {
	view := cmdutil.NewStateDiffView(d)
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(view)
	}
	t := cmdutil.NewTable("CHANGE", "PATH", "OLD", "NEW")
	for _, row := range cmdutil.ChangeRows(view.Changes) {
		t.Add(row...)
	}
	if !d.JSON {
		t = cmdutil.NewTable("OLD BYTES", "NEW BYTES")
		for _, r := range d.Ranges {
			t.Add(fmt.Sprintf("%d-%d", r.OldStart, r.OldEnd), fmt.Sprintf("%d-%d", r.NewStart, r.NewEnd))
		}
	}
	if d.NotJSON != "" {
		cmdutil.Notef(env.Stderr, "hawser: compared as bytes, because a state is not JSON: %s\n", d.NotJSON)
	}
	if len(d.Changes)+len(d.Ranges) == 0 {
		cmdutil.Notef(env.Stderr, "version %d and version %d are equal: %d bytes\n", d.From.Number, d.To.Number, d.To.Size)
		return nil
	}
	if err := t.Write(env.Stdout); err != nil {
		return err
	}
	if err := printPassages(env, view.Edits); err != nil {
		return err
	}
	if cmdutil.IsShortened(view.Changes) {
		cmdutil.NoteShortened(env)
	}
	if d.Truncated {
		cmdutil.Notef(env.Stderr, "hawser: the diff is incomplete: some differences are omitted or merged; \"state get\" prints a whole version\n")
	}
	cmdutil.Notef(env.Stderr, "%d bytes and %d bytes\n", d.From.Size, d.To.Size)
	return nil
}

// printPassages prints the changed passages of two states that are text, if there are any.
func printPassages(env *cmdutil.Env, edits []jsonview.Edit) error {
	if len(edits) == 0 {
		return nil
	}
	t := cmdutil.NewTable("OLD TEXT", "NEW TEXT")
	for _, row := range cmdutil.EditRows(edits) {
		t.Add(row...)
	}
	if err := env.Printf("\n"); err != nil {
		return err
	}
	defer cmdutil.Notef(env.Stderr, "hawser: only the changed passages are shown; \"state get\" prints a whole version\n")
	return t.Write(env.Stdout)
}
