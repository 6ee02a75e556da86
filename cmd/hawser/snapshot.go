// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	flagPrefix        = "prefix"
	flagAllNamespaces = "all-namespaces"
	flagForce         = "force"
	flagDryRun        = "dry-run"
	flagAgent         = "agent"
	flagAs            = "as"
	flagAll           = "all"
	flagDir           = "dir"
)

// patience is the time that a stream may stall if --timeout is not set.
const patience = time.Minute

func (p *program) snapshot() *cli.Command {
	return group("snapshot", "write histories to an archive file, look into it, restore from it",
		p.snapshotSave(), offline(p.snapshotInspect(), flagNamespace), offline(p.snapshotVerify()), offline(p.snapshotExtract(), flagNamespace), offline(p.snapshotDiff()),
		p.snapshotRestore(), offline(p.snapshotPurge(), flagNamespace))
}

// openArchive opens a plain or encrypted archive in a file or bucket. The returned function closes
// it.
func openArchive(ctx context.Context, path string, secrets encryption.Secrets) (*snapshot.Archive, func(), error) {
	if strings.HasPrefix(path, s3.Scheme) {
		bucket, name, err := inBucket(path)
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

// inBucket splits s3://BUCKET/PREFIX/NAME?endpoint=URL into the bucket and NAME.
func inBucket(address string) (*s3.Bucket, string, error) {
	path, query, _ := strings.Cut(address, "?")
	slash := strings.LastIndex(path, "/")
	if slash < len(s3.Scheme) {
		return nil, "", usageErrorf("an archive in a bucket is s3://BUCKET/PREFIX/NAME; \"hawser backup list\" shows names")
	}
	bucket, err := s3.New(path[:slash]+"?"+query, os.Getenv)
	return bucket, path[slash+1:], err
}

// withArchive opens the archive in the first argument, and calls f with it.
func withArchive(c *cli.Context, f func(*snapshot.Archive) error) error {
	secrets, err := readSecrets(c)
	if err != nil {
		return err
	}
	a, closeFile, err := openArchive(c.Context, c.Args().First(), secrets)
	if err != nil {
		return err
	}
	defer closeFile()
	return inFile(c.Args().First(), f(a))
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
		return plural(live, "agent")
	}
	return fmt.Sprintf("%s (and %d deleted)", plural(live, "agent"), deleted)
}

// selection returns the namespace and prefix that the command line selects. Both are empty if there
// is neither a prefix nor --namespace.
func selection(c *cli.Context, prefix string) (string, string, error) {
	namespace := c.String(flagNamespace)
	if prefix == "" && !c.IsSet(flagNamespace) {
		return "", "", nil
	}
	if err := hawser.CheckNamespace(namespace); err != nil {
		return "", "", err
	}
	prefix, err := hawser.NewPrefix(prefix)
	return namespace, prefix, err
}

// noneBelow returns the error for a selection that matches no agent in the archive.
func noneBelow(namespace, prefix string) error {
	return hint(&hawser.Error{Code: hawser.CodeNotFound, Op: "agents below", Key: namespace + "/" + prefix, Msg: "the archive has none"},
		"\"hawser snapshot inspect FILE\" lists all that it has")
}

// stallTimeout returns how long a stream may stall.
func stallTimeout(c *cli.Context) time.Duration {
	if c.IsSet(flagTimeout) {
		return c.Duration(flagTimeout)
	}
	return patience
}
