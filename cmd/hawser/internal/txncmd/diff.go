// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagDiff = "diff"

// DiffHelp describes [DiffFlag].
const DiffHelp = `--diff compares each participant's state before and after the commit, like "hawser state diff".
FROM and TO are the two versions. In JSON, each element of "diffs" has a status: changed, unchanged,
created, removed (a version is no longer stored) or unreadable. An unreadable state causes exit code 1.`

// DiffFlag returns the --diff flag of [ShowTxn] and [PrintLog].
func DiffFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagDiff, Usage: "show how each participant's state changed"}
}

// StateReader returns a version with its state, from a cluster or an archive.
type StateReader func(hawser.VersionRef) (client.Checkpoint, error)

// liveStates returns a reader of a cluster's states. --timeout applies to each state.
func liveStates(c *cli.Context, conn *client.Client) StateReader {
	return func(ref hawser.VersionRef) (client.Checkpoint, error) {
		ctx, cancel := cmdutil.TransferContext(c)
		defer cancel()
		return conn.Agent(ref.Agent.Name).Restore(ctx, client.AtVersion(ref.Number))
	}
}

// Values of ParticipantDiff.Status.
const (
	statusChanged    = "changed"
	statusUnchanged  = "unchanged"
	statusCreated    = "created"
	statusRemoved    = "removed"
	statusUnreadable = "unreadable"
)

// DiffView is the JSON form of a transaction with its changes.
type DiffView struct {
	jsonview.Transaction
	Diffs []ParticipantDiff `json:"diffs"`

	info hawser.TxnInfo
}

// ParticipantDiff is the JSON form of one participant's change.
type ParticipantDiff struct {
	Agent  string `json:"agent"`
	Status string `json:"status"`
	// From and To are 0 if there is no such version, or if it is unknown.
	From uint64 `json:"from_version"`
	To   uint64 `json:"to_version"`
	// Diff is nil if no states were compared. Reason then explains why.
	Diff   *cmdutil.StateDiffView `json:"diff"`
	Reason string                 `json:"reason,omitempty"`
}

// differ compares the states before and after transactions.
type differ struct {
	read    StateReader
	compare func(older, newer client.Checkpoint) (client.Diff, error)
	// isShortened is set once a diff shows only a part of a value.
	isShortened bool
	// unreadable is the error of the first damaged or forbidden state. Such a state does not end the output.
	unreadable error
}

func newDiffer(c *cli.Context, read StateReader) *differ {
	return &differ{read: read, compare: func(older, newer client.Checkpoint) (client.Diff, error) {
		return client.CompareContext(c.Context, older, newer, cmdutil.DiffOptions(c)...)
	}}
}

// noteShortened follows a table of changes.
func (d *differ) noteShortened(env *cmdutil.Env) {
	if d.isShortened {
		cmdutil.NoteShortened(env)
	}
}

func (d *differ) ofTxn(t hawser.TxnInfo) (DiffView, error) {
	view := DiffView{Transaction: jsonview.OfTransaction(t), Diffs: []ParticipantDiff{}, info: t}
	for _, p := range t.Participants {
		change, err := d.ofParticipant(p)
		switch {
		case errors.Is(err, hawser.ErrNotFound), errors.Is(err, hawser.ErrVersionGone):
			change.Status = statusRemoved
			change.Reason = fmt.Sprintf("version %d is no longer stored", cmp.Or(change.From, change.To))
		case errors.Is(err, hawser.ErrCorrupt), errors.Is(err, hawser.ErrPermissionDenied):
			change.Status = statusUnreadable
			change.Reason = fmt.Sprintf("version %d is unreadable: %s", cmp.Or(change.From, change.To), hawser.CodeOf(err))
			d.unreadable = cmp.Or(d.unreadable, err)
		case err != nil:
			return view, err
		}
		view.Diffs = append(view.Diffs, change)
	}
	return view, nil
}

// ofParticipant compares a participant's version with its parent. With an error, the result has the
// version numbers that are known.
func (d *differ) ofParticipant(p hawser.TxnParticipant) (ParticipantDiff, error) {
	change := ParticipantDiff{Agent: p.Agent.Name, Status: statusUnchanged, To: p.Version}
	if p.Version == 0 {
		change.Reason = "no new version"
		return change, nil
	}
	after, err := d.read(hawser.VersionRef{Agent: p.Agent, Number: p.Version})
	if err != nil {
		return change, err
	}
	change.From = after.Version.Parent
	var before client.Checkpoint
	if change.From == 0 {
		before.State = emptyLike(after.State)
	} else if before, err = d.read(hawser.VersionRef{Agent: p.Agent, Number: change.From}); err != nil {
		return change, err
	}
	diff, err := d.compare(before, after)
	if err != nil {
		return change, err
	}
	change.Diff = new(cmdutil.NewStateDiffView(diff))
	d.isShortened = d.isShortened || cmdutil.IsShortened(change.Diff.Changes)
	switch {
	case change.From == 0:
		change.Status = statusCreated
	case len(diff.Changes)+len(diff.Ranges) > 0 || diff.Truncated:
		change.Status = statusChanged
	}
	return change, nil
}

// emptyLike returns the state with which an agent's first state is compared, so that the diff lists the
// values of a JSON state.
func emptyLike(state []byte) []byte {
	if !json.Valid(state) {
		return nil
	}
	switch bytes.TrimSpace(state)[0] {
	case '{':
		return []byte("{}")
	case '[':
		return []byte("[]")
	}
	return []byte("null")
}

var diffHeader = []string{"AGENT", "FROM", "TO", "CHANGE", "PATH", "OLD", "NEW"}

// rows returns at least one row for each participant, with the columns of diffHeader.
func (v DiffView) rows() (rows [][]string) {
	for _, p := range v.Diffs {
		for _, cells := range p.cells() {
			rows = append(rows, append([]string{p.Agent, cmdutil.FormatNonZero(p.From), cmdutil.FormatNonZero(p.To)}, cells...))
		}
	}
	return rows
}

// cells returns the columns CHANGE to NEW of a participant's rows.
func (p ParticipantDiff) cells() (rows [][]string) {
	switch {
	case p.Status == statusUnchanged:
		return [][]string{{p.Status}}
	case p.Diff == nil:
		return [][]string{{"unknown", "", "", "(" + p.Reason + ")"}}
	case p.Status == statusCreated:
		rows = append(rows, []string{p.Status})
	}
	rows = append(rows, cmdutil.ChangeRows(p.Diff.Changes)...)
	for _, r := range p.Diff.Ranges {
		rows = append(rows, []string{statusChanged, "(bytes)", fmt.Sprintf("%d-%d", r.OldStart, r.OldEnd), fmt.Sprintf("%d-%d", r.NewStart, r.NewEnd)})
	}
	rows = append(rows, cmdutil.EditRows(p.Diff.Edits, statusChanged, "(text)")...)
	if p.Diff.Truncated {
		rows = append(rows, []string{"more", "", "", "(some differences are omitted or merged)"})
	}
	return rows
}

// ShowTxn is like [PrintTxn], but adds the participants' changes if --diff is set.
func ShowTxn(env *cmdutil.Env, c *cli.Context, t hawser.TxnInfo, read StateReader) error {
	if !c.Bool(flagDiff) {
		return PrintTxn(env, c, t)
	}
	d := newDiffer(c, read)
	view, err := d.ofTxn(t)
	if err != nil {
		return err
	}
	if cmdutil.WantsJSON(c) {
		return cmp.Or(env.WriteJSON(view), d.unreadable)
	}
	if err := PrintTxn(env, c, t); err != nil {
		return err
	}
	if err := env.Printf("\n"); err != nil {
		return err
	}
	table := cmdutil.NewTable(diffHeader...)
	for _, row := range view.rows() {
		table.Add(row...)
	}
	defer d.noteShortened(env)
	return cmp.Or(table.Write(env.Stdout), d.unreadable)
}

// PrintLog prints at most --limit decisions, with the participants' changes if --diff is set.
func PrintLog(env *cmdutil.Env, c *cli.Context, log iter.Seq2[hawser.TxnInfo, error], read StateReader) error {
	if !c.Bool(flagDiff) {
		return cmdutil.PrintList(env, c, log, jsonview.OfTransaction, logColumns)
	}
	limit, err := cmdutil.LimitFromFlag(c)
	if err != nil {
		return err
	}
	d := newDiffer(c, read)
	log, noteOmitted := cmdutil.Truncate(env, limit, log)
	defer noteOmitted()
	views := cmdutil.Map(log, d.ofTxn)
	if cmdutil.WantsJSON(c) {
		err = cmdutil.PrintList(env, c, views, func(v DiffView) DiffView { return v }, cmdutil.Columns[DiffView]{})
	} else {
		err = printLogDiffs(env, views)
		d.noteShortened(env)
	}
	return cmp.Or(err, d.unreadable)
}

func printLogDiffs(env *cmdutil.Env, views iter.Seq2[DiffView, error]) error {
	table := cmdutil.NewTable(append([]string{"TXN", "STATE", "DECIDED"}, diffHeader...)...)
	for v, err := range views {
		if err != nil {
			return err
		}
		txn := []string{v.Txn, stateOf(v.info), cmdutil.FormatTime(v.DecidedAt)}
		for _, row := range v.rows() {
			if err := table.Stream(env.Stdout, slices.Concat(txn, row)...); err != nil {
				return err
			}
		}
	}
	return table.Write(env.Stdout)
}
