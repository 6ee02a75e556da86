// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"
	"regexp"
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

// wrongVersion matches a suffix that was probably meant to select a version: 0, a negative number, a word
// for the head, or a time.
var wrongVersion = regexp.MustCompile(`@(0*|-\d+|(?i:head|latest)|\d[\dT-]*:[\d:.Z+-]+)$`)

// ExplainVersionSuffix adds a hint if an agent was not found, and its name ends in an invalid @VERSION.
func ExplainVersionSuffix(err error, name string) error {
	suffix := wrongVersion.FindString(name)
	if suffix == "" || !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	return cmdutil.WithHint(err, "%q was read as part of the name, because versions are numbers from 1; omit it for the newest version, or use --%s TIME",
		suffix, cmdutil.FlagAt)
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
		return found, ExplainVersionSuffix(err, name)
	}
	return try(ref.Agent.Name, ref.Number)
}
