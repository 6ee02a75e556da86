// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	flagAs  = "as"
	flagAll = "all"
)

// Command returns the "hawser snapshot" command.
func Command(env *cmdutil.Env) *cli.Command {
	group := cmdutil.Group("snapshot", "save, inspect and restore archives of agent histories",
		saveCommand(env), cmdutil.Offline(inspectCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(verifyCommand(env)), cmdutil.Offline(extractCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(diffCommand(env), cmdutil.FlagNamespace),
		restoreCommand(env), cmdutil.Offline(purgeCommand(env), cmdutil.FlagNamespace),
		agentCommands(env), stateCommands(env), messageCommands(env), effectCommands(env), txnCommands(env), cutCommands(env), retentionCommands(env),
		cmdutil.Offline(sizesCommand(env), cmdutil.FlagNamespace), cmdutil.Offline(dumpCommand(env)))
	group.Description = `Only save and restore need a cluster. Common questions:
   What did an agent hold at 14:00?
      hawser snapshot state get FILE AGENT --at 14:00
   What changed between two versions?
      hawser snapshot state diff FILE AGENT FROM TO
   Which transactions changed an agent, and how?
      hawser snapshot txn list FILE --agent AGENT --diff --limit 0
   What did one transaction change?
      hawser snapshot txn show FILE TXN --diff
   What fills the file?
      hawser snapshot sizes FILE --sort size
   What differs between two archives?
      hawser snapshot diff FILE1 FILE2`
	return group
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

// withArchive opens the archive or chain in the first argument, and calls f with it.
func withArchive(env *cmdutil.Env, c *cli.Context, f func(*snapshot.Archive) error) error {
	r, err := newBackupReader(env, c, increment.Selection{})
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
		return fmt.Errorf("%s: %w", sourceName(path), err)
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

// hashNote and hashHelp explain the hash that identifies an archive.
const (
	hashNote = "the hash omits the archive's trailer, so sha256sum prints a different one"
	hashHelp = `The printed sha256 covers the unencrypted archive without its trailer, the last 88 bytes,
so it differs from the output of sha256sum.`
)

// noteHash explains a printed hash on a terminal. Scheduled jobs often treat any text on stderr as a failure.
func noteHash(env *cmdutil.Env) {
	if cmdutil.IsTerminal(env.Stderr) {
		cmdutil.Notef(env.Stderr, "hawser: %s\n", hashNote)
	}
}
