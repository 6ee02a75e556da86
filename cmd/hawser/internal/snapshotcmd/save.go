// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

func saveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "save", Usage: "write an archive of a namespace while the cluster is running", ArgsUsage: "FILE",
		Description: `Any node can write the archive. The archive contains every version of every
agent as of one revision, with pending messages, effects, cuts and transactions. With
--prefix, it contains no cuts or transactions. With --all-namespaces, it also contains
the access rules and token hashes, if an administrator saves it.

If the cluster has lost quorum, --stale saves the data of the most up-to-date remaining
node. "snapshot restore --continues archive" then creates a new cluster from that
archive.

The archive is written to FILE.partial- followed by digits, and renamed once it is
complete and on disk, so FILE is never incomplete. --timeout limits the time without
data from the cluster (default for this command: 1m).

If FILE is -, the archive is written to stdout, and the result to stderr. After a failure,
the output is a truncated archive, which all commands reject.

` + hashHelp + `

Examples:
   hawser snapshot save backup.hawser --all-namespaces
   hawser snapshot save rescue.hawser --all-namespaces --stale
   hawser snapshot save - --all-namespaces >piped.hawser
   hawser snapshot save crew.hawser --prefix crew
   hawser snapshot save research.hawser --namespace research --force
   hawser snapshot save safe.hawser --encryption-key-file backup.key`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagPrefix, Usage: "save only agents whose names start with the segments of `PREFIX`"},
			&cli.BoolFlag{Name: cmdutil.FlagAllNamespaces, Usage: "save all namespaces instead of --namespace"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "replace FILE if it exists"},
		}, cmdutil.EncryptionFlags("encrypts the archive")...),
		Action: func(c *cli.Context) error {
			if err := checkSaveTarget(env, c); err != nil {
				return err
			}
			job, err := newSaveJob(env, c)
			if err != nil {
				return err
			}
			if c.Bool(cmdutil.FlagStale) {
				job.Reads = []client.ReadOption{client.LastCopy()}
			}
			if c.Bool(cmdutil.FlagAllNamespaces) {
				if c.IsSet(cmdutil.FlagPrefix) || c.IsSet(cmdutil.FlagNamespace) {
					return cmdutil.UsageErrorf("--%s cannot be used with --%s or --%s", cmdutil.FlagAllNamespaces, cmdutil.FlagPrefix, cmdutil.FlagNamespace)
				}
			} else {
				if job.Prefix, err = hawser.NewPrefix(c.String(cmdutil.FlagPrefix)); err != nil {
					return err
				}
				job.Namespace = c.String(cmdutil.FlagNamespace)
			}
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
				if job.path == stdio {
					return saveToStdout(env, c, conn, job.SaveOptions)
				}
				saved, err := job.run(c.Context, conn)
				if err != nil {
					return err
				}
				return printSaved(env, c, saved)
			})
		},
	}
}

// checkSaveTarget returns an error if the archive cannot be written to the first argument.
func checkSaveTarget(env *cmdutil.Env, c *cli.Context) error {
	if path := c.Args().First(); path != stdio {
		return cmdutil.CheckOutputPath(path, c.Bool(cmdutil.FlagForce))
	}
	if cmdutil.IsTerminal(env.RawStdout()) {
		return cmdutil.UsageError("- writes the archive to stdout, but stdout is a terminal: use a pipe or a file, and run kubectl exec without -t")
	}
	return nil
}

// saveToStdout writes an archive to stdout, and its description to stderr.
func saveToStdout(env *cmdutil.Env, c *cli.Context, from backupclient.Exporter, options backupclient.SaveOptions) error {
	saved, err := backupclient.Save(c.Context, from, env.Stdout, options)
	if err != nil {
		return fmt.Errorf("save an archive: %w", err)
	}
	report := *env
	report.Stdout = env.Stderr
	return printSaved(&report, c, viewSaved(stdio, saved, options.Secrets))
}

func printSaved(env *cmdutil.Env, c *cli.Context, saved SavedView) error {
	if saved.committed < saved.last {
		cmdutil.Notef(env.Stderr, "hawser: the archive includes entries %d to %d of the node's log, which may not have been committed\n",
			saved.committed+1, saved.last)
	}
	if saved.accessWithheld {
		cmdutil.Notef(env.Stderr, "hawser: the archive omits tokens and access rules, because only an administrator may save them\n")
	}
	if saved.Agents+saved.Deleted == 0 {
		cmdutil.Notef(env.Stderr, "hawser: the archive contains no agents; check --namespace and --%s, or run \"hawser agent list\" to see the names\n", cmdutil.FlagPrefix)
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(saved)
	}
	defer noteHash(env)
	encrypted := ""
	if saved.EncryptionKey != "" {
		encrypted = ", encrypted with key " + saved.EncryptionKey
	}
	return env.Printf("saved %s with %s to %s: %d bytes of content in %d bytes, sha256 %s%s\n",
		agentCount(saved.Agents, saved.Deleted), contentText(saved.summary), cmdutil.Escape(saved.File), saved.ContentBytes, saved.Size, saved.SHA256, encrypted)
}

// SavedView is the JSON form of a newly written archive.
type SavedView struct {
	File         string `json:"file"`
	Size         int64  `json:"size"`
	SHA256       string `json:"sha256"`
	Generation   uint64 `json:"generation"`
	Revision     uint64 `json:"revision"`
	Agents       uint64 `json:"agents"`
	Deleted      uint64 `json:"deleted"`
	Versions     uint64 `json:"versions"`
	ContentBytes int64  `json:"content_bytes"`
	Messages     uint64 `json:"messages"`
	Effects      uint64 `json:"effects"`
	Transactions uint64 `json:"transactions"`
	Cuts         uint64 `json:"cuts"`
	Tokens       uint64 `json:"tokens"`
	Rules        uint64 `json:"rules"`
	// EncryptionKey is the ID of the key that encrypts the archive. It is empty for a plain
	// archive.
	EncryptionKey string `json:"encryption_key,omitempty"`
	// Incremental is set if File is an increment. The counts and SHA256 are then empty. Unchanged is
	// set if no file was written, because File already contains all changes.
	Incremental bool `json:"incremental,omitempty"`
	Unchanged   bool `json:"unchanged,omitempty"`

	// committed and last are the exporting node's commit index and last log index.
	committed, last uint64
	summary         snapshot.Summary
	accessWithheld  bool
}

// viewSaved returns the JSON form of the file at path, which secrets has encrypted.
func viewSaved(path string, s backupclient.Saved, secrets encryption.Secrets) SavedView {
	sum := s.Summary
	view := SavedView{
		File: path, Size: s.Size, Generation: uint64(s.Start.Generation), Revision: uint64(s.Start.Revision),
		Agents: sum.Agents, Deleted: sum.Deleted, Versions: sum.Versions, ContentBytes: sum.ContentBytes,
		Messages: sum.Messages, Effects: sum.Effects, Transactions: sum.Transactions, Cuts: sum.Cuts, Tokens: sum.Tokens, Rules: sum.Rules,
		EncryptionKey: secrets.WriteKey(), Incremental: s.File.IsIncrement(), Unchanged: s.Unchanged,
		committed: s.Start.Committed, last: s.Start.Last, summary: sum, accessWithheld: s.Start.AccessWithheld,
	}
	if !s.Start.Incremental {
		view.SHA256 = s.SHA256.String()
	}
	return view
}

// saveJob writes one archive to a file.
type saveJob struct {
	backupclient.SaveOptions
	path  string
	force bool
}

// newSaveJob returns a job that writes all namespaces to the command's first argument.
func newSaveJob(env *cmdutil.Env, c *cli.Context) (job saveJob, err error) {
	job = saveJob{path: c.Args().First(), force: c.Bool(cmdutil.FlagForce)}
	job.Options, err = transferOptions(env, c)
	return job, err
}

// run writes the archive to the file at j.path.
func (j saveJob) run(ctx context.Context, from backupclient.Exporter) (SavedView, error) {
	f, err := cmdutil.CreatePartialFile(j.path, j.force)
	if err != nil {
		return SavedView{}, err
	}
	saved, err := backupclient.Save(ctx, from, f, j.SaveOptions)
	if err != nil {
		_ = f.Discard() // report the save's error, not the cleanup's
		return SavedView{}, fmt.Errorf("save an archive: %w", err)
	}
	return viewSaved(j.path, saved, j.Secrets), f.Commit()
}
