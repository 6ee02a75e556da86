// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	flagAs  = "as"
	flagAll = "all"
)

// Command returns the "hawser snapshot" command.
func Command(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("snapshot", "save, inspect and restore archives of agent histories",
		saveCommand(env), cmdutil.Offline(inspectCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(verifyCommand(env)), cmdutil.Offline(extractCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(diffCommand(env), cmdutil.FlagNamespace),
		restoreCommand(env), cmdutil.Offline(purgeCommand(env), cmdutil.FlagNamespace),
		agentCommands(env), stateCommands(env), messageCommands(env), effectCommands(env), txnCommands(env), cutCommands(env), retentionCommands(env),
		cmdutil.Offline(sizesCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(dumpCommand(env)))
}

// OpenArchive opens a plain or encrypted archive in a file or bucket. The returned function closes
// it.
func OpenArchive(ctx context.Context, path string, secrets encryption.Secrets) (*snapshot.Archive, func(), error) {
	if strings.HasPrefix(path, s3.Scheme) {
		bucket, name, err := parseBucketAddress(path)
		if err != nil {
			return nil, nil, err
		}
		a, closeArchive, err := backupstore.Open(ctx, bucket, name, secrets)
		return a, func() { _ = closeArchive() }, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", path)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	a, err := backupstore.Read(f, info.Size(), secrets)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return a, func() { _ = f.Close() }, nil
}

// parseBucketAddress splits s3://BUCKET/PREFIX/NAME?endpoint=URL into the bucket and NAME.
func parseBucketAddress(address string) (*s3.Bucket, string, error) {
	path, query, _ := strings.Cut(address, "?")
	slash := strings.LastIndex(path, "/")
	if slash < len(s3.Scheme) {
		return nil, "", cmdutil.UsageErrorf("invalid archive address: expected s3://BUCKET/PREFIX/NAME; \"hawser backup list\" shows the names")
	}
	bucket, err := s3.New(path[:slash]+"?"+query, os.Getenv)
	return bucket, path[slash+1:], err
}

// withArchive opens the archive or chain in the first argument, and calls f with it. For a chain, the
// archive contains only the given agents.
func withArchive(env *cmdutil.Env, c *cli.Context, agents increment.Selection, f func(*snapshot.Archive) error) error {
	r, err := newBackupReader(env, c, agents)
	if err != nil {
		return err
	}
	return r.with(func(o opened) error { return f(o.Archive) })
}

// with opens the archive or chain in the first argument, and calls f with it.
func (r backupReader) with(f func(opened) error) error {
	o, err := r.open(r.c.Args().First())
	if err != nil {
		return err
	}
	defer o.close()
	return inFile(r.c.Args().First(), f(o))
}

// inFile adds path to err if err reports a corrupt archive.
func inFile(path string, err error) error {
	if hawser.CodeOf(err) == hawser.CodeCorrupt {
		return fmt.Errorf("%s: %w", path, err)
	}
	return err
}

// agentCount formats an archive's numbers of live and deleted agents.
func agentCount(live, deleted uint64) string {
	if deleted == 0 {
		return cmdutil.Plural(live, "agent")
	}
	return fmt.Sprintf("%s (and %d deleted)", cmdutil.Plural(live, "agent"), deleted)
}

// selection returns the namespace and prefix that the command line selects. Both are empty if there
// is neither a prefix nor --namespace.
func selection(c *cli.Context, prefix string) (string, string, error) {
	namespace := c.String(cmdutil.FlagNamespace)
	if prefix == "" && !c.IsSet(cmdutil.FlagNamespace) {
		return "", "", nil
	}
	if err := hawser.CheckNamespace(namespace); err != nil {
		return "", "", err
	}
	prefix, err := hawser.NewPrefix(prefix)
	return namespace, prefix, err
}

// noAgentsError returns the error for a selection that matches no agent in the archive.
func noAgentsError(namespace, prefix string) error {
	return cmdutil.WithHint(&hawser.Error{Code: hawser.CodeNotFound, Op: "agents below", Key: namespace + "/" + prefix, Msg: "none found in the archive"},
		"\"hawser snapshot inspect FILE\" lists all agents in the archive")
}
