// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// agentReadings returns the meanings of the second argument, in order of precedence: a name, a name with
// @VERSION if acceptsVersion is set, and both after a namespace, as "snapshot inspect" prints it.
func agentReadings(c *cli.Context, acceptsVersion bool) ([]hawser.VersionRef, error) {
	id, err := hawser.NewAgentID(c.String(cmdutil.FlagNamespace), c.Args().Get(1))
	if err != nil {
		return nil, err
	}
	readings := []hawser.VersionRef{{Agent: id, Number: c.Uint64(cmdutil.FlagVersion)}}
	if ref, err := cmdutil.ParseVersionRef(c, id.Name); err == nil && acceptsVersion && !c.IsSet(cmdutil.FlagVersion) {
		readings = append(readings, ref)
	}
	for _, ref := range slices.Clone(readings) {
		namespace, name, _ := strings.Cut(ref.Agent.Name, "/")
		other, err := hawser.NewAgentID(namespace, name)
		if err == nil && (namespace == id.Namespace || !c.IsSet(cmdutil.FlagNamespace)) {
			readings = append(readings, hawser.VersionRef{Agent: other, Number: ref.Number})
		}
	}
	return readings, nil
}

// firstPresent returns the index of the first reading whose agent is in the archive, or -1.
func firstPresent(env *cmdutil.Env, a *snapshot.Archive, readings []hawser.VersionRef) (int, error) {
	for i, ref := range readings {
		_, err := a.Agent(ref.Agent)
		if errors.Is(err, hawser.ErrNotFound) {
			continue
		}
		if err == nil && ref.Agent.Namespace != readings[0].Agent.Namespace {
			cmdutil.Notef(env.Stderr, "hawser: using agent %q of namespace %s\n", ref.Agent.Name, ref.Agent.Namespace)
		}
		return i, err
	}
	return -1, nil
}

// withHistory calls f with an archive that contains the history of the agent in the second argument. If
// there is no such agent, f gets the literal name. Of a chain, withHistory merges only that agent.
func withHistory(env *cmdutil.Env, c *cli.Context, acceptsVersion bool, f func(*snapshot.Archive, hawser.VersionRef) error) error {
	readings, err := agentReadings(c, acceptsVersion)
	for n, isDone := 0, false; err == nil && !isDone; n++ {
		var r backupReader
		if r, err = newBackupReader(env, c, increment.Selection{Namespace: readings[n].Agent.Namespace, Prefix: readings[n].Agent.Name}); err != nil {
			return err
		}
		err = r.with(func(o opened) error {
			i, err := firstPresent(env, o.Archive, readings)
			isDone = i >= 0 || !o.file.IsIncrement()
			switch {
			case err != nil:
				return err
			case isDone:
				return f(o.Archive, readings[max(i, 0)])
			case n == len(readings)-1:
				return hawser.Errorf(hawser.CodeNotFound, "agent", readings[0].Agent.String(), "the agent is not in this archive")
			}
			return nil
		})
	}
	return err
}

// historyQuery returns an action that calls f with the history of the agent in the second argument.
func historyQuery(env *cmdutil.Env, acceptsVersion bool, f func(*cli.Context, archiveview.View, hawser.VersionRef) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withHistory(env, c, acceptsVersion, func(a *snapshot.Archive, ref hawser.VersionRef) error { return f(c, archiveview.Of(a), ref) })
	}
}

// workQuery returns an action that calls f with the whole archive, and with the agent in the second
// argument. An agent can have messages and effects without a history.
func workQuery(env *cmdutil.Env, f func(*cli.Context, archiveview.View, hawser.AgentID) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		readings, err := agentReadings(c, false)
		if err != nil {
			return err
		}
		return withArchive(env, c, increment.Selection{}, func(a *snapshot.Archive) error {
			i, err := firstPresent(env, a, readings)
			if err != nil {
				return err
			}
			if i < 0 {
				cmdutil.Notef(env.Stderr, "hawser: the archive contains no history of agent %q\n", readings[0].Agent)
			}
			return f(c, archiveview.Of(a), readings[max(i, 0)].Agent)
		})
	}
}
