// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// withResolved calls f with the archive in the first argument, and with the result of [resolve]. Of a
// chain, it merges only the agents below one reading at a time.
func (r backupReader) withResolved(readings []reading, has matcher, f func(opened, reading) error) error {
	path := r.c.Args().First()
	var literal opened
	for i, candidate := range readings {
		r.agents = increment.Selection(candidate.prefix())
		o, err := r.open(path)
		if err != nil {
			return err
		}
		defer o.close() // there are at most four readings
		found, ok, err := resolve(r.env, o.Archive, readings, has)
		if err != nil {
			return inFile(path, err)
		}
		if ok || !o.file.IsIncrement() {
			return inFile(path, f(o, found))
		}
		if i == 0 {
			literal = o
		}
	}
	return inFile(path, f(literal, readings[0]))
}

// withHistory calls f with an archive that contains the history of the agent in the second argument, and
// with the version that the argument, --version or --at selects.
func withHistory(env *cmdutil.Env, c *cli.Context, acceptsVersion bool, f func(*snapshot.Archive, hawser.VersionRef) error) error {
	readings, err := agentReadings(c, c.Args().Get(1), acceptsVersion)
	if err != nil {
		return err
	}
	r, err := newBackupReader(env, c, increment.Selection{})
	if err != nil {
		return err
	}
	err = r.withResolved(readings, hasHistory, func(o opened, found reading) error {
		number, err := statecmd.SelectVersion(c, found.version, o.Header().StateTime, func(at time.Time) (hawser.Version, error) {
			if end := o.Header().StateTime(); at.After(end) {
				r.notef("warning: the archive ends at %s, before --%s, and does not contain later saves", cmdutil.FormatTime(end), cmdutil.FlagAt)
			}
			return archiveview.Of(o.Archive).VersionAt(c.Context, found.agent(), at)
		})
		if err != nil {
			return err
		}
		return f(o.Archive, hawser.VersionRef{Agent: found.agent(), Number: number})
	})
	if acceptsVersion {
		return statecmd.ExplainVersionSuffix(err, c.Args().Get(1))
	}
	return err
}

// historyQuery returns an action that calls f with the history of the agent in the second argument.
func historyQuery(env *cmdutil.Env, acceptsVersion bool, f func(*cli.Context, archiveview.View, hawser.VersionRef) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withHistory(env, c, acceptsVersion, func(a *snapshot.Archive, ref hawser.VersionRef) error { return f(c, archiveview.Of(a), ref) })
	}
}

// resolveWorker returns the agent that text names. An agent can have messages, effects and transactions
// without a history.
func resolveWorker(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, text string) (hawser.AgentID, error) {
	readings, err := agentReadings(c, text, false)
	if err != nil {
		return hawser.AgentID{}, err
	}
	found, ok, err := resolve(env, a, readings, orWork(c.Context, hasHistory, isAgent))
	if err == nil && !ok {
		cmdutil.Notef(env.Stderr, "hawser: the archive contains no history of agent %q\n", found.agent())
	}
	return found.agent(), err
}

// workQuery returns an action that calls f with the whole archive, and with the agent in the second argument.
func workQuery(env *cmdutil.Env, f func(*cli.Context, archiveview.View, hawser.AgentID) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withArchive(env, c, func(a *snapshot.Archive) error {
			id, err := resolveWorker(env, c, a, c.Args().Get(1))
			if err != nil {
				return err
			}
			return f(c, archiveview.Of(a), id)
		})
	}
}

// prefixQuery returns an action that calls f with the whole archive, and with the prefix in the second
// argument. The selection is zero if there is neither a prefix nor --namespace.
func prefixQuery(env *cmdutil.Env, f func(*cli.Context, archiveview.View, archiveview.Selection) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		readings, err := prefixReadings(c, c.Args().Get(1))
		if err != nil {
			return err
		}
		return withArchive(env, c, func(a *snapshot.Archive) error {
			found, ok, err := resolve(env, a, readings, orWork(c.Context, hasHistoryBelow, isBelow))
			if err != nil {
				return err
			}
			if !ok && found.namespace != "" {
				cmdutil.Notef(env.Stderr, "hawser: the archive contains no agents below %q\n", found.namespace+"/"+found.name)
			}
			return f(c, archiveview.Of(a), found.prefix())
		})
	}
}

// findNamed returns the transaction or cut in the second argument, which may begin with its namespace. If no
// reading is found, it returns the error of the literal one.
func findNamed[T any](c *cli.Context, find func(reading) (T, error)) (found T, first error) {
	for _, r := range withFullNames(c, reading{namespace: c.String(cmdutil.FlagNamespace), name: c.Args().Get(1)}) {
		record, err := find(r)
		if !errors.Is(err, hawser.ErrNotFound) && !errors.Is(err, hawser.ErrInvalid) {
			return record, err
		}
		first = cmp.Or(first, err)
	}
	return found, first
}
