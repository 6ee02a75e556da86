// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/versiontime"
)

// VersionFlags returns --version and --at. Their help texts begin with verb.
func VersionFlags(verb string) []cli.Flag {
	return []cli.Flag{
		&cli.Uint64Flag{Name: cmdutil.FlagVersion, Usage: verb + " version `N`", DefaultText: "the head"},
		cmdutil.AtFlag(verb + " the version that the agent had at this"),
	}
}

// SelectVersion returns the number of the version that the agent had at --at, and reports that version on
// stderr. Without --at, it returns number.
func SelectVersion(c *cli.Context, number uint64, clock cmdutil.Clock, versionAt func(time.Time) (hawser.Version, error)) (uint64, error) {
	if !c.IsSet(cmdutil.FlagAt) {
		return number, nil
	}
	if number != 0 {
		return 0, cmdutil.UsageErrorf("specify either a version number or --%s", cmdutil.FlagAt)
	}
	at, err := cmdutil.AtByClock(c, clock)
	if err != nil {
		return 0, err
	}
	v, err := versionAt(at)
	if err != nil {
		return 0, err
	}
	cmdutil.Notef(c.App.ErrWriter, "hawser: as of %s: version %d, saved at %s\n", cmdutil.FormatTime(at), v.Number, cmdutil.FormatTime(v.CreatedAt))
	return v.Number, nil
}

// atVersion calls f with the agent and version from AGENT[@VERSION], --version and --at. An argument such
// as "a@2" is ambiguous: if an agent has exactly that name, atVersion uses that agent.
func atVersion[T any](ctx context.Context, c *cli.Context, conn *client.Client, f func(name string, version uint64) (T, error)) (T, error) {
	try := func(name string, number uint64) (found T, err error) {
		number, err = SelectVersion(c, number, cmdutil.ClusterClock(ctx, conn), func(at time.Time) (hawser.Version, error) {
			return conn.Agent(name).VersionAt(ctx, at)
		})
		if err != nil {
			return found, err
		}
		return f(name, number)
	}
	name := c.Args().First()
	found, err := try(name, c.Uint64(cmdutil.FlagVersion))
	if !errors.Is(err, hawser.ErrNotFound) || errors.Is(err, versiontime.ErrTooEarly) || c.IsSet(cmdutil.FlagVersion) {
		return found, err
	}
	ref, notRef := cmdutil.ParseVersionRef(c, name)
	if notRef != nil {
		return found, err
	}
	return try(ref.Agent.Name, ref.Number)
}
