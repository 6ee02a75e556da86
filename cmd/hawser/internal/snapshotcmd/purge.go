// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archivethread"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

func purgeCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "purge", Usage: "permanently remove agents from an archive", ArgsUsage: "FILE AGENT [AGENT...]",
		Description: `Rewrites the archive without the given agents, their messages and their effects,
verifies the result, and replaces FILE. A thread is purged with all its agents, as in
"hawser agent delete". If you name only a part, the command names the rest, and exits with
code 4. Forks keep any content that they share with
those agents. If you specify a key, the new archive is encrypted with it. A file that
"hawser backup list" shows instead keeps its key, or stays unencrypted.

If FILE is a directory or bucket of backups, the command purges all archives and
increments in it. If FILE is an increment, it purges all backups of that cluster in the same
location. The new files have slightly different names.

Use this command for your own copies. The cluster purges its own archives automatically
after "hawser agent delete --purge".

Examples:
   hawser snapshot purge tuesday.hawser researcher-7
   hawser snapshot purge tuesday.hawser crew/planner -o json`,
		Flags: cmdutil.EncryptionFlags("opens and encrypts the archive"),
		Action: func(c *cli.Context) error {
			path := c.Args().First()
			var names []string
			for _, name := range c.Args().Tail() {
				id, err := hawser.NewAgentID(c.String(cmdutil.FlagNamespace), name)
				if err != nil {
					return err
				}
				names = append(names, id.Name)
			}
			set := archivethread.NewSet(cmp.Or(c.String(cmdutil.FlagNamespace), hawser.DefaultNamespace), names)
			secrets, err := cmdutil.ReadKeys(c)
			if err != nil {
				return err
			}
			store, f, err := locate(c, path)
			if err != nil {
				return err
			}
			if store != nil && (f.Name == "" || f.IsIncrement()) {
				return purgeLocation(env, c, store, f.Cluster, secrets, set)
			}
			if store != nil { // a file of a location keeps its key
				if secrets, err = (backupstore.Purge{Secrets: secrets, KeepPlain: true}).CopySecrets(c.Context, store, f); err != nil {
					return err
				}
			}
			unfinished, err := unfinishedCopies(path)
			warnAboutUnfinished(env, unfinished, err)
			file, err := purgeArchive(c.Context, env, path, secrets, set)
			if err != nil {
				return err
			}
			if store != nil {
				warnAboutIncrements(c.Context, env, store, f.Cluster)
			}
			a, closeFile, err := OpenArchive(c.Context, file, secrets)
			if err != nil {
				return err
			}
			defer closeFile()
			left := a.Summary()
			warnAboutRemains(set, env)
			err = env.Result(c, struct {
				File       string   `json:"file"`
				Purged     int      `json:"purged"`
				Agents     uint64   `json:"agents"`
				Unfinished []string `json:"unfinished,omitempty"`
				thread.Remains
			}{file, set.Purged(), left.Agents, unfinished, set.Remains()}, "purged %s; %s now contains %s\n", cmdutil.Plural(set.Purged(), "agent"), cmdutil.Escape(file), agentCount(left.Agents, left.Deleted))
			return cmp.Or(err, incompletePurge(set, file))
		},
	}
}

// warnAboutIncrements warns if store contains increments of the cluster. A restore omits an agent that
// was purged from the archive alone, which would hide that the increments still contain its data.
func warnAboutIncrements(ctx context.Context, env *cmdutil.Env, store backupstore.Place, cluster string) {
	if l, err := backupstore.ListAll(ctx, store, cluster, time.Time{}); err != nil {
		cmdutil.Notef(env.Stderr, "hawser: any increments in %s were not purged, and listing them failed: %v\n", store, err)
	} else if len(l.Increments) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: the increments in %s were not purged; to purge all backups, specify that location as FILE\n", store)
	}
}

// purgeLocation removes agents from the archives and increments of a cluster, or of all clusters if
// cluster is empty. It continues after a file that it cannot rewrite.
func purgeLocation(env *cmdutil.Env, c *cli.Context, store backupstore.Place, cluster string, secrets encryption.Secrets, set *archivethread.Set) error {
	if err := set.InspectLocation(c.Context, store, cluster, secrets); err != nil {
		return err
	}
	result, err := purgeOf(set, secrets).All(c.Context, store, cluster)
	if err != nil {
		return err
	}
	unfinished, err := unfinishedIn(c.Context, store, cluster)
	warnAboutUnfinished(env, unfinished, err)
	warnAboutRemains(set, env)
	if err := result.Failed; err != nil {
		return cmdutil.WithHint(err, "these files may still contain the agents: fix the errors and repeat the command, or remove the files;\n"+
			"all other backups in %s are purged", store)
	}
	if name := set.Missing(); name != "" {
		msg := "no backup in " + store.String() + " contains the agent"
		if set.Purged() > 0 {
			msg += "; purged only " + cmdutil.Plural(set.Purged(), "agent")
		}
		return withRest(set, &hawser.Error{Code: hawser.CodeNotFound, Op: "agent", Key: hawser.AgentID{Namespace: set.Namespace(), Name: name}.String(), Msg: msg})
	}
	err = env.Result(c, struct {
		File       string   `json:"file"`
		Purged     int      `json:"purged"`
		Rewritten  int      `json:"rewritten"`
		Unfinished []string `json:"unfinished,omitempty"`
		thread.Remains
	}{store.String(), set.Purged(), result.Rewritten, unfinished, set.Remains()}, "purged %s from %s in %s\n", cmdutil.Plural(set.Purged(), "agent"), cmdutil.Plural(result.Rewritten, "file"), cmdutil.Escape(store.String()))
	return cmp.Or(err, incompletePurge(set, store.String()))
}

// purgeOf returns the purge of a set from the files of a location.
func purgeOf(set *archivethread.Set, secrets encryption.Secrets) backupstore.Purge {
	return backupstore.Purge{Secrets: secrets, KeepPlain: true, Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) { return set.IsPurged(id), nil }}
}

// purgeArchive removes agents from an archive, and returns the archive's new path.
func purgeArchive(ctx context.Context, env *cmdutil.Env, path string, secrets encryption.Secrets, set *archivethread.Set) (string, error) {
	a, closeFile, err := OpenArchive(ctx, path, secrets)
	if err != nil {
		return "", err
	}
	defer closeFile()
	set.Inspect(a)
	for e, err := range a.Agents(set.Namespace(), "") {
		if err != nil {
			return "", inFile(path, err)
		}
		set.IsPurged(e.ID)
	}
	if name := set.Missing(); name != "" {
		warnAboutRemains(set, env)
		_, err := a.Agent(hawser.AgentID{Namespace: set.Namespace(), Name: name})
		return "", withRest(set, inFile(path, err))
	}
	if strings.HasPrefix(path, s3.Scheme) {
		return purgeInBucket(ctx, path, purgeOf(set, secrets))
	}
	f, err := cmdutil.CreatePartialFile(path, true)
	if err != nil {
		return "", err
	}
	err = f.KeepOwner() // keep the old file's owner and mode, because the nodes may need to read the archive
	if err == nil {
		err = inFile(path, writeWithout(ctx, env, a, f.File, secrets, set.IsPurged))
	}
	if err != nil {
		return "", errors.Join(err, f.Discard())
	}
	closeFile() // some systems cannot replace an open file
	return path, f.Commit()
}

// purgeInBucket purges an archive in a bucket, and returns the address of the new archive.
func purgeInBucket(ctx context.Context, address string, purge backupstore.Purge) (string, error) {
	bucket, name, err := parseBucketAddress(address)
	if err != nil {
		return "", err
	}
	f, ok := backupstore.NewFile(name, 0)
	if !ok {
		return "", cmdutil.UsageErrorf("%s is not an archive name as listed by \"hawser backup list\"; download the archive, purge the copy, and upload it again", name)
	}
	made, err := purge.In(ctx, bucket, f)
	return strings.Replace(address, f.Name, made.Name, 1), err
}

// writeWithout writes a copy of the archive that omits every agent for which gone returns true. It
// then verifies the copy.
func writeWithout(ctx context.Context, env *cmdutil.Env, a *snapshot.Archive, to *os.File, secrets encryption.Secrets, isPurged func(hawser.AgentID) bool) error {
	if err := backupstore.Encrypt(to, secrets, func(out io.Writer) error {
		_, err := a.Without(ctx, out, isPurged)
		return err
	}); err != nil {
		return err
	}
	info, err := to.Stat()
	if err != nil {
		return err
	}
	made, err := backupstore.Read(to, info.Size(), secrets)
	if err != nil {
		return err
	}
	report, err := backupclient.VerifyCopy(ctx, made, a, displayOptions(env))
	if err != nil {
		return err
	}
	return report.Err()
}
