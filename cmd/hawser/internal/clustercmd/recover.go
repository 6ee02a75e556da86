// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	flagInto    = "into"
	flagInPlace = "in-place"
	flagScratch = "scratch"
)

// RecoverCommand returns the "hawser cluster recover" command.
func RecoverCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "rebuild a cluster that has lost quorum from its remaining data directories", ArgsUsage: "DIR [DIR...]",
		Description: `Stop the remaining nodes first. Then specify all remaining data directories of
the cluster, including copies from other machines. The command contacts no node.

Without --into or --in-place, the command changes nothing. It shows what each
directory contains, which directory it would use, and what may be lost.

With --into, the command asks for confirmation (unless --yes is set) and builds a new
data directory from the most up-to-date directory. The result is the first node of a new
cluster, with all versions, messages, effects, cuts and transactions. Clients of the old
cluster switch to the new cluster. The new cluster rejects the old nodes, so start them
with empty data directories.

With --in-place, the only DIR becomes the new data directory, and its old files move to
a folder in DIR. If the command is interrupted, run it again.

The command needs temporary space next to each directory for a copy of its log. On a
file system without hard links, it also copies the state. --scratch selects another
location for the copies.

Examples:
   hawser cluster recover data/n1 data/n2
   hawser cluster recover data/n1 data/n2 --into data/new
   hawser cluster recover data/n1 --in-place`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: flagInto, Usage: "create the new data directory `DIR`"},
			&cli.BoolFlag{Name: flagInPlace, Usage: "replace the contents of DIR, and keep the old files in a folder there"},
			&cli.StringFlag{Name: cmdutil.FlagName, Usage: "`NAME` of the new node", DefaultText: "the name of the recovered node"},
			&cli.StringFlag{Name: flagScratch, Usage: "keep temporary copies in `DIR`", DefaultText: "next to each directory"},
			&cli.BoolFlag{Name: cmdutil.FlagYes, Usage: "do not ask for confirmation"},
		}, cmdutil.EncryptionFlags("opens encrypted directories")...),
		Action: func(c *cli.Context) error { return runRecover(env, c) },
	}
}

// recoverView is the JSON result of "cluster recover".
type recoverView struct {
	Cluster     string          `json:"cluster"`
	Directories []directoryView `json:"directories"`
	// Best is the directory that the recovery uses.
	Best string `json:"best"`
	// NothingLost is true if Best contains every acknowledged write, provided that no directory is
	// an old copy.
	NothingLost bool `json:"nothing_lost"`
	// Majority is true if the directories belong to a majority of the voters. Those nodes can then
	// restart without a recovery.
	Majority bool     `json:"majority"`
	Voters   []string `json:"voters"`
	Absent   []string `json:"absent"`
	// MissingEntries is a lower bound on the number of missing log entries.
	MissingEntries uint64 `json:"missing_entries"`
	// Apart lists the data directories that contain acknowledged writes which are missing from the
	// directory that the recovery uses (Best).
	Apart []string `json:"apart"`
	// New describes the node that the recovery created. It is nil without --into or --in-place.
	New *newNodeView `json:"new"`
}

type directoryView struct {
	Directory string `json:"directory"`
	Node      string `json:"node"`
	Term      uint64 `json:"term"`
	LastEntry uint64 `json:"last_entry"`
	Committed uint64 `json:"committed"`
	Revision  uint64 `json:"revision"`
	Agents    uint64 `json:"agents"`
	// ChangedAt is the cluster time of the last entry.
	ChangedAt string `json:"changed_at"`
	Problem   string `json:"problem"`
}

type newNodeView struct {
	Directory  string `json:"directory"`
	Node       string `json:"node"`
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
	// OldData is the folder with the previous contents of Directory. It is set only by --in-place.
	OldData string `json:"old_data,omitempty"`
}

func viewNewNode(f recovery.Bootstrapped) *newNodeView {
	return &newNodeView{f.Dir, f.Node, f.Cluster.String(), f.Generation, f.OldData}
}

// checkRecoverFlags rejects invalid combinations of flags and arguments.
func checkRecoverFlags(c *cli.Context) error {
	switch inPlace := c.Bool(flagInPlace); {
	case inPlace && c.IsSet(flagInto):
		return cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", flagInto, flagInPlace)
	case inPlace && c.NArg() != 1:
		return cmdutil.UsageErrorf("--%s takes one directory: compare the directories without this flag, and specify the selected one", flagInPlace)
	case !inPlace && c.String(flagInto) == "" && (c.IsSet(flagInto) || c.Bool(cmdutil.FlagYes) || c.IsSet(cmdutil.FlagName)):
		return cmdutil.UsageErrorf("--%s is required: specify the data directory to create, or use --%s", flagInto, flagInPlace)
	}
	return checkNamedOnce(c.Args().Slice())
}

// printResumed prints the result of an in-place recovery that an earlier command began.
func printResumed(env *cmdutil.Env, c *cli.Context, f recovery.Bootstrapped) error {
	cmdutil.Notef(env.Stderr, "hawser: an earlier command began the recovery of %s, which is now complete\n", cmdutil.Escape(f.Dir))
	view := recoverView{Best: c.Args().First(), Directories: []directoryView{}, Voters: []string{}, Absent: []string{}, Apart: []string{}, New: viewNewNode(f)}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(view)
	}
	return printNext(env, c, view)
}

// bootstrap creates the first node of the new cluster, after asking for confirmation.
func bootstrap(env *cmdutil.Env, c *cli.Context, found *recovery.Comparison) (recovery.Bootstrapped, error) {
	if !c.Bool(cmdutil.FlagYes) {
		dir := cmp.Or(c.String(flagInto), found.Best().Dir)
		if err := env.Confirm("This creates a new cluster in " + cmdutil.Escape(dir) + ". No node can start from the old data in the specified directories afterwards."); err != nil {
			return recovery.Bootstrapped{}, err
		}
	}
	name := cmdutil.NodeName(cmp.Or(c.String(cmdutil.FlagName), datadir.NodeName(found.Best().ID)))
	if c.Bool(flagInPlace) {
		return found.Best().BootstrapInPlace(name)
	}
	return found.Bootstrap(c.String(flagInto), name)
}

func runRecover(env *cmdutil.Env, c *cli.Context) (err error) {
	if err := checkRecoverFlags(c); err != nil {
		return err
	}
	secrets, err := cmdutil.ReadKeys(c)
	if err != nil {
		return err
	}
	scratch := c.String(flagScratch)
	if c.Bool(flagInPlace) {
		created, isRecovered, err := recovery.Resume(disk.OS, c.Args().First())
		if err != nil {
			return err
		}
		if isRecovered {
			return printResumed(env, c, created)
		}
		scratch = cmp.Or(scratch, c.Args().First()) // keep temporary files inside the data directory, because its parent may be read-only
	}
	found, err := recovery.Compare(c.Context, disk.OS, c.Args().Slice(), scratch, secrets, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, found.Close()) }()
	loss, err := found.Loss()
	if err != nil {
		return err
	}
	view := viewRecovery(found, loss)
	if !cmdutil.WantsJSON(c) {
		if err := printRecovery(env, view, loss); err != nil {
			return err
		}
	}
	if c.String(flagInto) != "" || c.Bool(flagInPlace) {
		created, err := bootstrap(env, c, found)
		if err != nil {
			return err
		}
		view.New = viewNewNode(created)
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(view)
	}
	return printNext(env, c, view)
}

// checkNamedOnce rejects a directory that is listed twice, because this process would wait for its
// own lock.
func checkNamedOnce(dirs []string) error {
	var seen []os.FileInfo
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err != nil {
			continue // recovery.Compare reports this error later
		}
		if slices.ContainsFunc(seen, func(other os.FileInfo) bool { return os.SameFile(info, other) }) {
			return cmdutil.UsageErrorf("%s is specified twice", dir)
		}
		seen = append(seen, info)
	}
	return nil
}

func viewRecovery(found *recovery.Comparison, loss recovery.Loss) recoverView {
	best := found.Best()
	view := recoverView{
		Cluster: best.Cluster.String(), Best: best.Dir, NothingLost: loss.Nothing, Majority: loss.Majority,
		Voters: append([]string{}, loss.Voters...), Absent: append([]string{}, loss.Absent...), Apart: []string{},
	}
	if loss.Known > 0 {
		view.MissingEntries = loss.Known - best.Last
	}
	for _, n := range found.Nodes {
		info := n.Machine.Info()
		d := directoryView{
			Directory: n.Dir, Node: n.ID, Term: n.Term, LastEntry: n.Last, Committed: n.Committed,
			Revision: uint64(info.Revision), Agents: info.Agents, ChangedAt: cmdutil.FormatTimestamp(info.Time),
		}
		if problem := errors.Join(n.Damage, n.Closed); problem != nil {
			d.Problem = problem.Error()
		}
		view.Directories = append(view.Directories, d)
	}
	for _, d := range found.Damaged {
		view.Directories = append(view.Directories, directoryView{Directory: d.Dir, Problem: d.Err.Error()})
	}
	for _, n := range loss.Apart {
		view.Apart = append(view.Apart, n.Dir)
	}
	return view
}

func printRecovery(env *cmdutil.Env, view recoverView, loss recovery.Loss) error {
	t := cmdutil.NewTable("DIRECTORY", "NODE", "TERM", "LAST ENTRY", "AGENTS", "LAST CHANGE", "")
	for _, d := range view.Directories {
		note := ""
		switch {
		case d.Directory == view.Best:
			note = "selected"
		case d.Node == "":
			note = "cannot be read"
		}
		t.Add(d.Directory, d.Node, cmdutil.FormatNonZero(d.Term), cmdutil.FormatNonZero(d.LastEntry), cmdutil.FormatUint(d.Agents), d.ChangedAt, note)
	}
	if err := t.Write(env.Stdout); err != nil {
		return err
	}
	var text strings.Builder
	for _, d := range view.Directories {
		if d.Problem != "" {
			_, _ = fmt.Fprintf(&text, "%s: %s\n", d.Directory, d.Problem)
		}
	}
	return env.Printf("\n%s%s", cmdutil.EscapeLines(text.String()), cmdutil.EscapeLines(lossText(view, loss)))
}

// lossText describes which data may be lost.
func lossText(view recoverView, loss recovery.Loss) string {
	lines := []string{"kept: all data in " + view.Best}
	if view.MissingEntries > 0 {
		lines = append(lines, fmt.Sprintf("lost: at least %d log entries that node %s had acknowledged", view.MissingEntries, loss.Witness))
	}
	for _, dir := range view.Apart {
		lines = append(lines, fmt.Sprintf("lost: acknowledged writes that exist only in %s; run %s to save them to an archive",
			dir, hawser.Suggest("hawser recover archive FILE", nil, "--data-dir", dir).InText()))
	}
	switch {
	case loss.Nothing:
		lines = append(lines, "lost: no acknowledged writes, unless a directory is an outdated copy")
	case view.MissingEntries == 0 && len(view.Apart) == 0:
		lines = append(lines, "lost: possibly the newest writes, if only these nodes had them: "+strings.Join(view.Absent, ", "))
	}
	lines = append(lines, "ends: claims, locks and open watches; clients reestablish them automatically")
	if loss.Majority {
		lines = append(lines, fmt.Sprintf("Recovery may be unnecessary: the directories of %d of %d voters are present. Start their nodes with these directories, unless the directories are copies",
			len(loss.Voters)-len(loss.Absent), len(loss.Voters)))
	}
	return strings.Join(lines, "\n") + "\n"
}

// printNext prints the commands that the operator should run after "cluster recover".
func printNext(env *cmdutil.Env, c *cli.Context, view recoverView) error {
	if view.New == nil {
		suggest := func(flags ...string) hawser.Suggestion {
			return hawser.Suggest("hawser cluster recover", c.Args().Slice(), append(cmdutil.KeyArguments(c), flags...)...)
		}
		into := suggest("--"+flagInto, "NEW-DIR")
		if c.NArg() == 1 {
			return env.Printf("\nNothing was changed. To recover in this directory, or into a new directory, run one of:\n  %s\n  %s\n", suggest("--"+flagInPlace), into)
		}
		return env.Printf("\nNothing was changed. To recover from %s, add --%s with a new directory:\n  %s\n", cmdutil.Escape(view.Best), flagInto, into)
	}
	if old := view.New.OldData; old != "" {
		if err := env.Printf("\nThe old data is in %s. Delete it when you are sure that nothing is missing.\n", cmdutil.Escape(old)); err != nil {
			return err
		}
	}
	return env.Printf("\ncreated %s for node %s of the new cluster %s\nStart this node with the old node's settings (or --bootstrap-expect 1) and %s.\n"+
		"Omit --never-vote if the old node had it.\n"+
		"Then start the other nodes with empty data directories, and with this node's peer address in --join.\n",
		cmdutil.Escape(view.New.Directory), view.New.Node, view.New.Cluster,
		cmdutil.ShellQuote(append([]string{"--name", datadir.NodeName(view.New.Node), "--data-dir", view.New.Directory}, cmdutil.KeyArguments(c)...)))
}

// RecoverTokenCommand returns the "hawser recover token" command.
func RecoverTokenCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "create an administrator token after the last one was lost",
		Description: `Run this command on a node's machine, as the node's user, and restart the node.
The token becomes valid when the node logs that it is ready. It expires after one day,
so use it to create another token.

Example:
   hawser recover token --data-dir /var/lib/hawser/n1 --save-token token`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagDataDir, Usage: "the node's data directory `DIR`"},
			&cli.StringFlag{Name: cmdutil.FlagAdminName, Value: "recovered", Usage: "`IDENTITY` that becomes an administrator"},
			cmdutil.SaveTokenFlag(),
		},
		Action: func(c *cli.Context) error {
			if c.String(cmdutil.FlagDataDir) == "" {
				return cmdutil.UsageErrorf("--%s is required: specify the node's data directory", cmdutil.FlagDataDir)
			}
			token, err := cluster.RecoverToken(c.String(cmdutil.FlagDataDir), c.String(cmdutil.FlagAdminName))
			if err != nil {
				return err
			}
			path := c.String(cmdutil.FlagSaveToken)
			switch {
			case path != "":
				err = cmdutil.WriteSecret(path, token+"\n")
			case cmdutil.WantsJSON(c):
				return env.WriteJSON(map[string]string{"token": token})
			default:
				_, err = fmt.Fprintln(env.Stdout, token)
			}
			if err != nil {
				return fmt.Errorf("cannot write the token; run the command again: %w", err)
			}
			cmdutil.Notef(env.Stderr, "restart the node to activate the token, which is valid for one day\n")
			return nil
		},
	}
}
