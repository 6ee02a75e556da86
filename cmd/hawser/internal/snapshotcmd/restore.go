// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/snapshot"
)

func restoreCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore a whole archive into a new cluster, or restore selected agents", ArgsUsage: "FILE",
		Description: `Without --agent and --prefix, the command restores everything into a new, empty
cluster. It verifies the whole archive first, and the cluster begins a new generation. To
resume an interrupted restore, repeat the command.

The archive's tokens and access rules are added to the cluster. If the old cluster had
access control enabled, the restore enables it too, and you then need a token.

The new cluster has its own ID, so running clients of the old cluster do not use it. If
the new cluster replaces the old cluster, add "--continues archive" to make those
clients switch over. --continues also accepts the ID that "hawser cluster status" shows.
You can add the flag later, by repeating the command with the same archive. For a test
copy, omit the flag.

With --agent or --prefix, the command restores agents into a running cluster. The
archive's newest version (or --version N) becomes each agent's new head, with the label
hawser.archive. Missing agents are created. The cluster's history, messages, effects and
cuts do not change. An agent whose head already has the same bytes is skipped. A
concurrent save causes a conflict (exit code 4). If a process owns one of the agents,
nothing is restored: stop the process, or add --force.

With --prefix, --as replaces the prefix in each name. If that would change existing
agents, the command lists them and asks for confirmation. To resume after an
interruption, repeat the command.

With --at, each agent gets the version that it had at that time. Choose the agents with
--agent or --prefix; the default is all agents of --namespace. Agents that had no version
then are skipped. The archive must be newer than that time.

` + chainHelp + `

Examples:
   hawser snapshot restore backup.hawser --continues archive
   hawser snapshot restore /var/backups/hawser --until 14:05
   hawser snapshot restore backup.hawser --agent researcher-7 --version 12
   hawser snapshot restore backup.hawser --agent researcher-7 \
      --as researcher-7-old
   hawser snapshot restore backup.hawser --prefix crew --dry-run
   hawser snapshot restore backup.hawser --prefix crew --as crew-old
   hawser snapshot restore backup.hawser --prefix crew --at 14:05`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagAgent, Usage: "restore only this `AGENT` of --namespace"},
			&cli.Uint64Flag{Name: cmdutil.FlagVersion, Usage: "with --agent: restore version `N`", DefaultText: "the newest"},
			cmdutil.AtFlag("restore the agents' versions as of this"),
			&cli.StringFlag{Name: flagAs, Usage: "restore the agent, or the prefix, under another `NAME`"},
			&cli.BoolFlag{Name: cmdutil.FlagYes, Usage: "with --prefix and --as: do not ask for confirmation"},
			&cli.StringFlag{Name: cmdutil.FlagPrefix, Usage: "restore only agents of --namespace whose names start with the segments of `PREFIX`"},
			&cli.StringFlag{Name: flagContinues, Usage: "make the clients of `CLUSTER` switch to this cluster: a cluster ID, or \"archive\" for the archive's source cluster"},
			&cli.BoolFlag{Name: flagWithoutAccess, Usage: "restore everything except tokens and access rules"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "also restore owned agents: the claim ends, and the next owner resumes from the restored version"},
			&cli.BoolFlag{Name: cmdutil.FlagDryRun, Usage: "print what would happen, without changing anything"},
		}, chainFlags("FILE")...),
		Action: func(c *cli.Context) error { return runRestore(env, c) },
	}
}

func runRestore(env *cmdutil.Env, c *cli.Context) error {
	isPartial := c.String(cmdutil.FlagAgent) != "" || c.String(cmdutil.FlagPrefix) != "" || c.IsSet(cmdutil.FlagAt)
	switch {
	case c.IsSet(cmdutil.FlagAt) && c.IsSet(cmdutil.FlagVersion):
		return cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", cmdutil.FlagAt, cmdutil.FlagVersion)
	case c.String(cmdutil.FlagAgent) != "" && c.String(cmdutil.FlagPrefix) != "":
		return cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", cmdutil.FlagAgent, cmdutil.FlagPrefix)
	case c.String(cmdutil.FlagAgent) == "" && c.IsSet(cmdutil.FlagVersion):
		return cmdutil.UsageErrorf("--%s requires --%s", cmdutil.FlagVersion, cmdutil.FlagAgent)
	case c.String(cmdutil.FlagAgent) == "" && c.String(cmdutil.FlagPrefix) == "" && c.IsSet(flagAs):
		return cmdutil.UsageErrorf("--%s requires --%s or --%s", flagAs, cmdutil.FlagAgent, cmdutil.FlagPrefix)
	case c.String(cmdutil.FlagPrefix) != "" && c.IsSet(flagAs) && c.String(flagAs) == "":
		return cmdutil.UsageErrorf("--%s is empty, which would restore the agents under their own names", flagAs)
	case !isPartial && c.Bool(cmdutil.FlagForce):
		return cmdutil.UsageErrorf("--%s requires --%s, --%s or --%s", cmdutil.FlagForce, cmdutil.FlagAgent, cmdutil.FlagPrefix, cmdutil.FlagAt)
	case isPartial && c.IsSet(flagContinues):
		return cmdutil.UsageErrorf("--%s applies only to a full restore", flagContinues)
	case c.String(cmdutil.FlagAgent) == "" && c.String(cmdutil.FlagPrefix) == "" && (c.IsSet(cmdutil.FlagAgent) || c.IsSet(cmdutil.FlagPrefix)):
		return cmdutil.UsageErrorf("--%s and --%s must not be empty", cmdutil.FlagAgent, cmdutil.FlagPrefix)
	}
	agents, err := restoredAgents(c, isPartial)
	if err != nil {
		return err
	}
	return withArchive(env, c, agents, func(a *snapshot.Archive) error {
		warnIfEmpty(env, a)
		return cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
			if isPartial {
				return restoreAgents(env, c, a, conn)
			}
			return restoreAll(env, c, a, conn)
		})
	})
}

// warnIfEmpty prints a warning if a comes from a cluster that had never stored any data. Release
// 0.2.0 writes such archives while a cluster waits for a restore.
func warnIfEmpty(env *cmdutil.Env, a *snapshot.Archive) {
	if a.Header().Revision == 0 && a.Summary().Versions == 0 {
		cmdutil.Notef(env.Stderr, "hawser: the archive is empty, because its cluster had not stored any data; \"hawser backup list\" shows other archives\n")
	}
}

// importer is the subset of client.Client that restores an archive.
type importer interface {
	exporter
	Import(ctx context.Context, start client.ImportStart, items iter.Seq2[[]byte, error]) (client.Imported, error)
	Continue(ctx context.Context, cluster string) error
}

const (
	flagContinues     = "continues"
	flagWithoutAccess = "without-access"
	// continuesArchive is the value of --continues that selects the archive's own cluster.
	continuesArchive = "archive"
)

// continuedCluster returns the ID of the replaced cluster that --continues selects, or "" if the
// flag is not set.
func continuedCluster(c *cli.Context, h snapshot.Header) (string, error) {
	id := c.String(flagContinues)
	if id == continuesArchive {
		id = hex.EncodeToString(h.ClusterID[:])
	}
	if b, err := hex.DecodeString(id); err != nil || c.IsSet(flagContinues) && len(b) != len(h.ClusterID) {
		return "", cmdutil.UsageErrorf("--%s %q: expected a cluster ID (32 hex digits) or %q", flagContinues, id, continuesArchive)
	}
	return id, nil
}

// importedView is the JSON result of a full restore.
type importedView struct {
	Agents   uint64 `json:"agents"`
	Deleted  uint64 `json:"deleted"`
	Versions uint64 `json:"versions"`
	// Continues is the ID of the replaced cluster, whose clients switch to the restored cluster.
	Continues string `json:"continues,omitempty"`
	DryRun    bool   `json:"dry_run"`
	// Tokens and Rules are the counts in the archive. Enforced is true if the restore enables
	// access control.
	Tokens   int  `json:"tokens"`
	Rules    int  `json:"rules"`
	Enforced bool `json:"enforced"`
}

func restoreAll(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client) error {
	before, err := continuedCluster(c, a.Header())
	if err != nil {
		return err
	}
	report, err := verifyArchive(c.Context, env, a)
	if err != nil {
		return err
	}
	if err := report.Err(); err != nil {
		return cmdutil.WithHint(err, "nothing was restored; \"hawser snapshot verify\" lists the damage\n%s", damagedArchiveAdvice)
	}
	view := importedView{Agents: a.Summary().Agents, Deleted: a.Summary().Deleted, Versions: a.Summary().Versions, Continues: before, DryRun: c.Bool(cmdutil.FlagDryRun)}
	var access snapshot.Access
	if !c.Bool(flagWithoutAccess) {
		if access, err = a.Access(); err != nil {
			return err
		}
	}
	view.Tokens, view.Rules, view.Enforced = len(access.Tokens), len(access.Rules), access.Enforced
	if view.DryRun {
		err = checkEmpty(c.Context, conn, stallTimeout(c))
	} else {
		err = importArchive(c.Context, env, a, access, conn, stallTimeout(c))
	}
	if errors.Is(err, hawser.ErrRefused) {
		if view.DryRun {
			cmdutil.Notef(env.Stderr, "hawser: a dry run cannot detect whether the cluster was restored from this same archive; if it was, the real restore succeeds\n")
		}
		return cmdutil.WithHint(err, "use --%s, --%s or --%s to restore agents into a cluster that is in use", cmdutil.FlagAgent, cmdutil.FlagPrefix, cmdutil.FlagAt)
	}
	if errors.Is(err, hawser.ErrUnauthenticated) && access.Enforced {
		return fmt.Errorf("%w; if an earlier run enabled access control, the restore is complete, and repeating it requires an administrator's token", err)
	}
	if errors.Is(err, hawser.ErrInvalid) && !access.IsZero() && strings.Contains(err.Error(), "a newer Hawser") {
		return cmdutil.WithHint(err, "nodes with older versions cannot restore tokens and rules; upgrade the nodes, or add --%s", flagWithoutAccess)
	}
	if err != nil {
		return err
	}
	if before != "" && !view.DryRun {
		if err := conn.Continue(c.Context, before); err != nil {
			return cmdutil.WithHint(err, "everything was restored, but clients of cluster %s cannot switch to this cluster yet; repeat the same command", before)
		}
	}
	if access.Enforced && view.DryRun {
		cmdutil.Notef(env.Stderr, "the restore would enable access control, and you would then need a token; use --%s to prevent this\n", flagWithoutAccess)
	}
	if access.Enforced && !view.DryRun { // enable access control last, because it may lock this client out
		if err := conn.Access().EnforceRestored(c.Context); err != nil {
			return cmdutil.WithHint(err, "everything was restored, but access control is not enabled yet; repeat the same command")
		}
		cmdutil.Notef(env.Stderr, "access control is on, as it was in the archive's cluster; further commands need a token.\n"+
			"Tokens that were revoked after the archive was created are valid again; check \"hawser token list\"\n")
	}
	return printImported(env, c, view, a)
}

func printImported(env *cmdutil.Env, c *cli.Context, view importedView, a *snapshot.Archive) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(view)
	}
	s := a.Summary()
	s.Tokens, s.Rules = uint64(view.Tokens), uint64(view.Rules)
	verb := "restored"
	if view.DryRun {
		verb = "would restore"
	}
	_, err := fmt.Fprintf(env.Stdout, "%s %s with %s\n", verb, agentCount(view.Agents, view.Deleted), contentText(s))
	if view.Continues == "" && !view.DryRun && a.Header().Whole() { // a copy of one namespace does not replace its cluster
		cmdutil.Notef(env.Stderr, "clients of the archive's cluster do not use this cluster; if this cluster is the replacement,\n"+
			"repeat the command with --%s %s\n", flagContinues, continuesArchive)
	}
	return err
}

var errStop = errors.New("seen")

// checkEmpty returns an error if the cluster is in use. A dry run calls it to predict whether the
// cluster would refuse the import.
func checkEmpty(ctx context.Context, conn exporter, stall time.Duration) error {
	ctx, timer := cmdutil.WithStallTimeout(ctx, stall)
	defer timer.Stop()
	var found client.ExportStart
	err := conn.ExportAll(ctx, "", "", func(s client.ExportStart) error {
		found = s
		return errStop
	}, func([][]byte) error { return errStop })
	if err != nil && !errors.Is(err, errStop) {
		return cmdutil.WrapStalled(ctx, err)
	}
	if found.Revision == 0 {
		return nil
	}
	return hawser.Errorf(hawser.CodeRefused, "restore", "",
		"the cluster is in use, with %s, at revision %d; a full restore needs a new cluster that no client has used",
		cmdutil.Plural(found.Agents, "agent"), found.Revision)
}

// importArchive sends the tokens and rules in access, followed by all items of the archive.
func importArchive(ctx context.Context, env *cmdutil.Env, a *snapshot.Archive, access snapshot.Access, conn importer, stall time.Duration) error {
	ctx, timer := cmdutil.WithStallTimeout(ctx, stall)
	defer timer.Stop()
	bar := env.NewProgressBar("restoring")
	defer bar.Clear()
	h, s := a.Header(), a.Summary()
	start := client.ImportStart{
		Archive: a.SHA256(), Generation: h.Generation, Revision: h.Revision, Agents: s.Agents, Versions: s.Versions, Work: h.Work,
	}
	sent, agents := int64(0), int64(0)
	_, err := conn.Import(ctx, start, func(yield func([]byte, error) bool) {
		if access.Each(func(item snapshot.Item) error {
			if !yield(snapshot.AppendItem(nil, item), nil) {
				return errStop
			}
			return nil
		}) != nil {
			return
		}
		for item, err := range a.Encoded() {
			timer.Reset()
			sent += int64(len(item))
			if parsed, err := snapshot.ParseItem(item); err == nil {
				if _, ok := parsed.(*snapshot.Agent); ok {
					agents++
				}
			}
			bar.Show(agents, int64(s.Agents+s.Deleted), cmdutil.FormatBytes(sent))
			if !yield(item, err) {
				return
			}
		}
	})
	return cmdutil.WrapStalled(ctx, err)
}
