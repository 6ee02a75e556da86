// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

func (p *program) stateDiff() *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "show what differs between two versions", ArgsUsage: "AGENT FROM TO",
		Description: `For JSON it lists the paths (RFC 6901) that were added, removed or changed, for
other bytes the ranges that differ. With --exit-code the exit code is 1 if the versions
differ.

Examples:
   hawser state diff researcher-7 1 2
   hawser state diff researcher-7 1 2 -o json`,
		Flags: []cli.Flag{exitCodeFlag()},
		Action: func(c *cli.Context) error {
			from, err := versionArgument(c, 1)
			if err != nil {
				return err
			}
			to, err := versionArgument(c, 2)
			if err != nil {
				return err
			}
			return withTransfer(c, func(ctx context.Context, conn *client.Client) error {
				d, err := conn.Agent(c.Args().First()).Diff(ctx, from, to)
				if err != nil {
					return err
				}
				if err := p.printStateDiff(c, d); err != nil {
					return err
				}
				return differ(c, len(d.Changes)+len(d.Ranges) > 0)
			})
		},
	}
}

const flagExitCode = "exit-code"

func exitCodeFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagExitCode, Usage: "end with exit code 1 if there are differences"}
}

// differ returns an error with exit code 1 if there are differences and --exit-code is set.
func differ(c *cli.Context, differences bool) error {
	if differences && c.Bool(flagExitCode) {
		return &exitError{code: codeError}
	}
	return nil
}

// versionArgument parses argument i as a version number.
func versionArgument(c *cli.Context, i int) (uint64, error) {
	n, err := strconv.ParseUint(c.Args().Get(i), 10, 64)
	if err != nil || n == 0 {
		return 0, usageErrorf("%q is not the number of a version: they count from 1", c.Args().Get(i))
	}
	return n, nil
}

func (p *program) printStateDiff(c *cli.Context, d client.Diff) error {
	if wantsJSON(c) {
		return p.writeJSON(viewStateDiff(d))
	}
	t := newTable("CHANGE", "PATH", "OLD", "NEW")
	for _, ch := range d.Changes {
		t.add(ch.Kind.String(), ch.Path, ch.Old, ch.New)
	}
	if !d.JSON {
		t = newTable("OLD BYTES", "NEW BYTES")
		for _, r := range d.Ranges {
			t.add(fmt.Sprintf("%d-%d", r.OldStart, r.OldEnd), fmt.Sprintf("%d-%d", r.NewStart, r.NewEnd))
		}
	}
	if d.NotJSON != "" {
		say(p.stderr, "hawser: compared as bytes, for this is not JSON: %s\n", d.NotJSON)
	}
	if len(d.Changes)+len(d.Ranges) == 0 {
		say(p.stderr, "version %d and version %d are equal: %d bytes\n", d.From.Number, d.To.Number, d.To.Size)
		return nil
	}
	if err := t.write(p.stdout); err != nil {
		return err
	}
	if d.Truncated {
		say(p.stderr, "hawser: there are more differences, or finer ones, than these\n")
	}
	say(p.stderr, "%d bytes and %d bytes\n", d.From.Size, d.To.Size)
	return nil
}
