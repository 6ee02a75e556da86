// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	flagInto    = "into"
	flagScratch = "scratch"
)

func (p *program) clusterRecover() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "rebuild a cluster from its remaining data directories after it lost its majority", ArgsUsage: "DIR [DIR...]",
		Description: `Stop the remaining nodes first. Then name all remaining data directories of the
cluster, including copies from other machines. The command contacts no node.

Without --into the command changes nothing. It shows what each directory holds, which
directory it would use, and what may be lost.

With --into the command asks for confirmation (--yes skips that) and builds a new data
directory from the best directory. The result is the first node of a new cluster, with all
versions, messages, effects, cuts and transactions. Clients of the old cluster switch to
the new cluster. The new cluster refuses the old nodes: start them with empty data
directories.

The command needs temporary space next to each directory for a copy of its log. On a file
system without hard links it also copies the state. --scratch names another place for the
copies.

Examples:
   hawser cluster recover data/n1 data/n2
   hawser cluster recover data/n1 data/n2 --into data/new`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: flagInto, Usage: "make the new data directory `DIR`"},
			&cli.StringFlag{Name: flagName, Usage: "`NAME` of the new node", DefaultText: "that of the node whose directory is taken"},
			&cli.StringFlag{Name: flagScratch, Usage: "keep temporary copies in `DIR`", DefaultText: "beside each directory"},
			&cli.BoolFlag{Name: flagYes, Usage: "do not ask"},
		}, encryptionFlags("opens encrypted directories")...),
		Action: p.runRecover,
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
	// Majority is true if the directories form a majority, so that the nodes can restart without a
	// recovery.
	Majority bool     `json:"majority"`
	Voters   []string `json:"voters"`
	Absent   []string `json:"absent"`
	// MissingEntries is a lower bound on the number of missing log entries.
	MissingEntries uint64 `json:"missing_entries"`
	// Apart lists the directories with acknowledged writes that Best lacks.
	Apart []string `json:"apart"`
	// New is the new node, or null if none was created.
	New *foundedView `json:"new"`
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

type foundedView struct {
	Directory  string `json:"directory"`
	Node       string `json:"node"`
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
}

func (p *program) runRecover(c *cli.Context) (err error) {
	into := c.String(flagInto)
	if into == "" && (c.IsSet(flagInto) || c.Bool(flagYes) || c.IsSet(flagName)) {
		return usageErrorf("--%s is missing: it names the data directory to make", flagInto)
	}
	secrets, err := readSecrets(c)
	if err != nil {
		return err
	}
	if err := checkNamedOnce(c.Args().Slice()); err != nil {
		return err
	}
	found, err := recovery.Compare(c.Context, disk.OS, c.Args().Slice(), c.String(flagScratch), secrets, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, found.Close()) }()
	loss, err := found.Loss()
	if err != nil {
		return err
	}
	view := viewRecovery(found, loss)
	if !wantsJSON(c) {
		if err := p.printRecovery(view, loss); err != nil {
			return err
		}
	}
	if into != "" {
		if !c.Bool(flagYes) {
			if err := p.agree("A new cluster begins in " + escape(into) + ", and no node can start with the old directories again."); err != nil {
				return err
			}
		}
		name := cmp.Or(c.String(flagName), membership.NodeName(found.Best().ID))
		founded, err := found.Found(into, nodeName(name))
		if err != nil {
			return err
		}
		view.New = &foundedView{founded.Dir, founded.Node, founded.Cluster.String(), founded.Generation}
	}
	if wantsJSON(c) {
		return p.writeJSON(view)
	}
	return p.printNext(c, view)
}

// checkNamedOnce rejects a directory that is listed twice, because this process would wait for its
// own lock.
func checkNamedOnce(dirs []string) error {
	var seen []os.FileInfo
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err != nil {
			continue // opening the directory reports the error
		}
		if slices.ContainsFunc(seen, func(other os.FileInfo) bool { return os.SameFile(info, other) }) {
			return usageErrorf("%s is named twice", dir)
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
			Revision: uint64(info.Revision), Agents: info.Agents, ChangedAt: timestamp(info.Time),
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

func (p *program) printRecovery(view recoverView, loss recovery.Loss) error {
	t := newTable("DIRECTORY", "NODE", "TERM", "LAST ENTRY", "AGENTS", "LAST CHANGE", "")
	for _, d := range view.Directories {
		note := ""
		switch {
		case d.Directory == view.Best:
			note = "the best"
		case d.Node == "":
			note = "cannot be read"
		}
		t.add(d.Directory, d.Node, optional(d.Term), optional(d.LastEntry), number(d.Agents), d.ChangedAt, note)
	}
	if err := t.write(p.stdout); err != nil {
		return err
	}
	var text strings.Builder
	for _, d := range view.Directories {
		if d.Problem != "" {
			_, _ = fmt.Fprintf(&text, "%s: %s\n", d.Directory, d.Problem)
		}
	}
	return p.printf("\n%s%s", escapeLines(text.String()), escapeLines(lossText(view, loss)))
}

// lossText describes which data may be lost.
func lossText(view recoverView, loss recovery.Loss) string {
	lines := []string{"kept: everything that " + view.Best + " has"}
	if view.MissingEntries > 0 {
		lines = append(lines, fmt.Sprintf("lost: at least %d log entries that node %s had acknowledged", view.MissingEntries, loss.Witness))
	}
	for _, dir := range view.Apart {
		lines = append(lines, fmt.Sprintf("lost: acknowledged writes that only %s has; %s brings them into an archive",
			dir, hawser.Suggest("hawser recover archive FILE", nil, "--data-dir", dir).InText()))
	}
	switch {
	case loss.Nothing:
		lines = append(lines, "lost: nothing that was acknowledged, if no directory is an older copy")
	case view.MissingEntries == 0 && len(view.Apart) == 0:
		lines = append(lines, "lost: perhaps the newest writes, if only these nodes had them: "+strings.Join(view.Absent, ", "))
	}
	lines = append(lines, "ends: claims, locks and open watches; programs take them again by themselves")
	if loss.Majority {
		lines = append(lines, fmt.Sprintf("You may need no recovery: %d of %d voters are here. Start their nodes with these directories, unless they are copies",
			len(loss.Voters)-len(loss.Absent), len(loss.Voters)))
	}
	return strings.Join(lines, "\n") + "\n"
}

// printNext prints the next steps.
func (p *program) printNext(c *cli.Context, view recoverView) error {
	if view.New == nil {
		return p.printf("\nNothing was changed. To go on from %s, add --%s and a new directory:\n  %s\n",
			escape(view.Best), flagInto, hawser.Suggest("hawser cluster recover", c.Args().Slice(), append(keyArguments(c), "--"+flagInto, "NEW-DIR")...))
	}
	return p.printf("\nmade %s, node %s of the new cluster %s\nStart it with the old node's settings (or --bootstrap-expect 1) and %s,\n"+
		"then the other nodes with empty data directories and its peer address in --join.\n",
		escape(view.New.Directory), view.New.Node, view.New.Cluster,
		quoted(append([]string{"--name", membership.NodeName(view.New.Node), "--data-dir", view.New.Directory}, keyArguments(c)...)))
}
