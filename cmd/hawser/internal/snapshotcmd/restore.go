// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/restore"
	"github.com/hawserdb/hawser/snapshot"
)

func restoreCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore a whole archive into a new cluster, or restore selected agents", ArgsUsage: "FILE",
		Description: `Without --agent and --prefix, the command restores everything into a new, empty
cluster. It verifies the whole archive first, and compares the restored data with the
archive before the cluster serves clients. It prints the time of the restored state, and
what was left out. To resume an interrupted restore, repeat the command.

The archive's tokens and access rules are added to the cluster. If the old cluster had
access control enabled, the restore enables it too, and you then need a token.

The new cluster has its own ID, so running clients of the old cluster do not use it. If
the new cluster replaces the old cluster, add "--continues archive" to make those
clients switch over, and to keep the idempotency keys of effects. --continues also accepts
the ID that "hawser cluster status" shows. You can add the flag later, by repeating the
command with the same archive. For a test copy, omit the flag.

With --agent or --prefix, the command brings back states in a running cluster, and does
not undo work. Warnings name what happens again; on a terminal, the command asks before
finished work reopens. The archive's newest version (or --version N) becomes each agent's
new head, unless the agent has that state. Each agent first gets the archived effects
that its journal lacks. If a process owns one of the agents, nothing is restored. A
concurrent save causes a conflict (exit code 4). To resume, repeat the command.
For an agent whose saves need a claim, --force ends the claim, also undoes concurrent
saves, and reports them afterwards. A restore over another thread of the LangGraph server
with the same id needs --force too.

--agent includes the missing children of a durable run, and the other agents of a
conversation (with --version or --as, only its subgraphs). It names those that it omits.

--as makes a copy, which workers execute if they serve its name. To look at an old state,
use "hawser snapshot extract". With --prefix, --as asks before it changes existing agents.

With --at, each agent gets the version that it had at that time. Choose the agents with
--agent or --prefix; the default is all agents of --namespace. Agents that had no version
then, or whose version was removed, are skipped. The archive must be newer than that time.

` + chainHelp + `

Examples:
   hawser snapshot restore backup.hawser --continues archive
   hawser snapshot restore /var/backups/hawser --until 14:05
   hawser snapshot restore backup.hawser --agent researcher-7 --version 12
   hawser snapshot extract backup.hawser researcher-7 -f -
   hawser snapshot restore backup.hawser --prefix crew --dry-run
   hawser snapshot restore backup.hawser --prefix crew --as archived/crew
   hawser snapshot restore backup.hawser --prefix crew --at 14:05`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagAgent, Usage: "restore only this `AGENT` of --namespace"},
			&cli.Uint64Flag{Name: cmdutil.FlagVersion, Usage: "with --agent: restore version `N`", DefaultText: "the newest"},
			cmdutil.AtFlag("restore the agents' versions as of this"),
			&cli.StringFlag{Name: flagAs, Usage: "restore the agent, or the prefix, under another `NAME`"},
			&cli.BoolFlag{Name: cmdutil.FlagYes, Usage: "do not ask for confirmation"},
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
	if flag, _ := restoredFullName(c); flag != "" { // a chain must contain the agents of both readings
		agents.Prefix = ""
	}
	r, err := newBackupReader(env, c, agents)
	if err != nil {
		return err
	}
	if isPartial {
		r.query.Running = targetCluster(c)
		r.needsWork = true
	} else {
		r.query.Except = targetCluster(c)
	}
	o, err := r.open(c.Args().First())
	if err != nil {
		return err
	}
	if o.file.IsIncrement() && o.Header().Prefix != "" && restore.IsTask(o.Archive, agents.Namespace, c.String(cmdutil.FlagAgent)) { // its push configurations can have any prefix
		o.close()
		r.agents.Prefix = ""
		if o, err = r.open(c.Args().First()); err != nil {
			return err
		}
	}
	defer o.close()
	if err := shortenRestoredName(env, c, o.Archive); err != nil {
		return err
	}
	warnIfEmpty(env, o.Archive)
	return inFile(c.Args().First(), cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
		if !isPartial {
			return restoreAll(r, o, conn)
		}
		if !c.IsSet(cmdutil.FlagAt) && !c.IsSet(cmdutil.FlagVersion) && len(o.later) == 0 {
			r.notef("this is the state of %s", cmdutil.FormatTime(o.Header().StateTime()))
		}
		return restoreAgents(env, c, o.Archive, conn)
	}))
}

// warnIfEmpty prints a warning if a comes from a cluster that had never stored any data. Release
// 0.2.0 writes such archives while a cluster waits for a restore.
func warnIfEmpty(env *cmdutil.Env, a *snapshot.Archive) {
	if a.Header().Revision == 0 && a.Summary().Versions == 0 {
		cmdutil.Notef(env.Stderr, "hawser: the archive is empty, because its cluster had not stored any data; \"hawser backup list\" shows other archives\n")
	}
}

const (
	flagContinues     = "continues"
	flagWithoutAccess = "without-access"
	// continuesArchive is the value of --continues that selects the archive's own cluster.
	continuesArchive = "archive"
)
