// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const flagUntil = "until"

// chainHelp describes the forms of the argument FILE.
const chainHelp = `FILE may also be an increment, or the directory or bucket of the backups, which selects
the newest backup. The command then applies the increments to their full archive in $TMPDIR.`

// chainFlags returns the flags of a command that reads an archive, possibly with its increments.
// The parameter of is the name of the command's argument, for use in the help text.
func chainFlags(of string) []cli.Flag {
	return append([]cli.Flag{untilFlag("in the location of " + of + ", use")}, cmdutil.ArchiveKeyFlags()...)
}

func untilFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: flagUntil, Usage: usage + " the newest backup up to `TIME`, such as 14:05, 2026-12-20T14:05:00Z or 90m"}
}

// untilFromFlag returns the time in --until, or zero if the flag is not set. A time without a fraction
// includes its whole second, so that a date from "backup list" selects that backup.
func untilFromFlag(c *cli.Context) (time.Time, error) {
	if c.IsSet(flagUntil) && c.String(flagUntil) == "" { // an unset shell variable must not select the newest backup
		return time.Time{}, cmdutil.UsageErrorf("--%s must not be empty", flagUntil)
	}
	until, err := cmdutil.ParseTime(flagUntil, c.String(flagUntil), time.Now())
	if !until.IsZero() && until.Nanosecond() == 0 {
		until = until.Add(time.Second - 1)
	}
	return until, err
}

// backupReader opens archives, and chains that consist of a full archive and its increments.
type backupReader struct {
	env     *cmdutil.Env
	c       *cli.Context
	secrets encryption.Secrets
	// until selects the newest backup up to that time, unless it is zero.
	until time.Time
	// agents selects the agents that are read when increments are applied to an archive. It has no
	// effect on an archive that is opened without increments.
	agents increment.Selection
}

func newBackupReader(env *cmdutil.Env, c *cli.Context, agents increment.Selection) (r backupReader, err error) {
	r = backupReader{env: env, c: c, agents: agents}
	if r.until, err = untilFromFlag(c); err != nil {
		return r, err
	}
	r.secrets, err = cmdutil.ReadKeys(c)
	return r, err
}

// open opens the archive, increment or backup location at path. The returned function closes it.
func (r backupReader) open(path string) (*snapshot.Archive, func(), error) {
	store, f, err := locate(r.c, path)
	switch {
	case err != nil:
		return nil, nil, err
	case store == nil && !r.until.IsZero():
		return nil, nil, cmdutil.UsageErrorf("--%s cannot be used with %s: specify the directory or bucket of the backups, or a file that \"hawser backup list\" shows", flagUntil, path)
	case store == nil:
		return OpenArchive(r.c.Context, path, r.secrets)
	case f.Name != "" && r.until.IsZero() && !f.IsIncrement():
		return OpenArchive(r.c.Context, path, r.secrets)
	case f.Name == "" || !r.until.IsZero():
		if f, err = r.newest(store, f.Cluster); errors.Is(err, errNoArchive) {
			return nil, nil, cmdutil.WithHint(err, "specify an archive file, or the directory or bucket to which the cluster writes its backups")
		}
		if err != nil {
			return nil, nil, cmdutil.WithHint(err, "\"hawser backup list\" shows the backups; you can specify any one of them as the file")
		}
		cmdutil.Notef(r.env.Stderr, "hawser: using %s, the backup of %s\n", f.Name, cmdutil.FormatTime(f.At))
	}
	return r.openFile(store, f)
}

// openFile opens an archive or an increment of a backup location.
func (r backupReader) openFile(store backupstore.Place, f backupstore.File) (*snapshot.Archive, func(), error) {
	if !f.IsIncrement() {
		a, done, err := backupstore.Open(r.c.Context, store, f.Name, r.secrets)
		return a, func() { _ = done() }, err
	}
	chain, err := backupstore.OpenChain(r.c.Context, store, f, r.secrets, r.agents)
	if broken, ok := errors.AsType[*backupstore.BrokenChainError](err); ok {
		address := addressOf(store, broken.LastGood)
		if strings.HasPrefix(address, s3.Scheme) {
			address += ", with the bucket's parameters,"
		}
		err = cmdutil.WithHint(err, "to use the last good backup, pass %s to a \"hawser snapshot\" command;\n"+
			"if the cluster is running, \"hawser backup now\" starts a new chain", address)
	}
	if err != nil {
		return nil, nil, err
	}
	cmdutil.Notef(r.env.Stderr, "hawser: applied %s to %s\n", cmdutil.Plural(len(chain.Files)-1, "increment"), chain.Files[0].Name)
	return chain.Archive, func() { _ = chain.Close() }, nil
}

// addressOf returns the path or the bucket address of the backup f in store. A bucket address omits
// its parameters.
func addressOf(store backupstore.Place, f backupstore.File) string {
	return strings.TrimSuffix(store.String(), "/") + "/" + f.Name
}

// newest returns the newest archive or increment of a cluster that is not later than r.until. The
// argument cluster is a cluster ID, or "" if the store has archives of only one cluster; see
// chooseArchive.
func (r backupReader) newest(store backupstore.Place, cluster string) (backupstore.File, error) {
	archive, err := chooseArchive(r.c.Context, r.env, store, cluster, r.secrets)
	if err != nil {
		return archive, err
	}
	l, err := backupstore.ListAll(r.c.Context, store, archive.Cluster, time.Time{})
	if err != nil {
		return archive, err
	}
	if r.until.IsZero() {
		l.Archives = []backupstore.File{archive}
	}
	f, ok := backupstore.Newest(r.c.Context, store, l, r.until, r.secrets)
	if !ok {
		return f, fmt.Errorf("%s contains no backup of cluster %s from before %s", store, archive.Cluster, cmdutil.FormatTime(r.until))
	}
	return f, nil
}

// locate returns the backup directory or bucket that path names, or that contains the file at path.
// The result f describes the file, and is zero if path names the directory or bucket itself. The
// result store is nil if path is a file that is not named like a scheduled backup.
func locate(c *cli.Context, path string) (store backupstore.Place, f backupstore.File, err error) {
	if !strings.HasPrefix(path, s3.Scheme) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return ownedDirectory{backupstore.Directory(path)}, f, nil
		}
		if f, ok := backupstore.NewFile(filepath.Base(path), 0); ok {
			return ownedDirectory{backupstore.Directory(filepath.Dir(path))}, f, nil
		}
		return nil, f, nil
	}
	if bucket, name, err := parseBucketAddress(path); err == nil && name != "" {
		if f, ok := backupstore.NewFile(name, 0); ok {
			return bucket, f, nil
		}
		object, err := bucket.Open(c.Context, name)
		if err == nil {
			return nil, f, object.Close()
		}
		if !errors.Is(err, fs.ErrNotExist) || strings.HasSuffix(name, ".hawser") {
			return nil, f, err
		}
	}
	store, err = s3.New(path, os.Getenv)
	return store, f, err
}

// restoredAgents returns the namespace and prefix of the agents that a restore must read from the
// archive. For a full restore, the result selects all agents.
func restoredAgents(c *cli.Context, isPartial bool) (increment.Selection, error) {
	if !isPartial {
		return increment.Selection{}, nil
	}
	prefix, err := hawser.NewPrefix(cmp.Or(c.String(cmdutil.FlagAgent), c.String(cmdutil.FlagPrefix)))
	if c.String(cmdutil.FlagAgent) != "" && strings.HasSuffix(prefix, "%20") { // for a LangGraph thread whose name ends in a space, the subgraphs have a different prefix, so select all agents
		prefix = ""
	}
	return increment.Selection{Namespace: c.String(cmdutil.FlagNamespace), Prefix: prefix}, err
}
