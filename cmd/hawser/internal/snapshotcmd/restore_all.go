// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/snapshot"
)

// statusTimeout limits a request for the cluster's status, without which a restore can continue.
const statusTimeout = 5 * time.Second

// targetCluster returns the ID of the cluster that a restore changes, or "" if it is unknown.
func targetCluster(c *cli.Context) (id string) {
	ctx, cancel := context.WithTimeout(c.Context, statusTimeout)
	defer cancel()
	_ = cmdutil.WithoutTimeout(c, func(conn *client.Client) error { // the restore reports a cluster that it cannot reach
		status, err := conn.Cluster().Status(ctx)
		id = status.ClusterID
		return err
	})
	return id
}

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

// omittedByDesign lists the kinds of data that no archive contains.
var omittedByDesign = []string{"output streams", "claims", "locks", "quotas and request limits", "deleted agents' versions", "the audit log"}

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
	// File is the restored archive or increment. StateTime is when its cluster had the restored state.
	// LaterBackups counts that cluster's later backups, whose changes were not restored.
	File         string    `json:"file"`
	StateTime    time.Time `json:"state_time"`
	LaterBackups int       `json:"later_backups"`
	// Omitted describes the kinds of data that were not restored.
	Omitted []string `json:"omitted"`
	// Compared is true if the cluster's data was read back and equals the archive.
	Compared bool `json:"compared"`
	// Repeated is true if an earlier command has restored this backup, so that no data has changed.
	Repeated bool `json:"repeated"`
	// Retention is absent if it cannot be determined.
	Retention *retentionView `json:"retention,omitempty"`
	// Unfenced names the agents that accept writes without a claim, although an archive below format 6
	// cannot rule out that they were fenced. FencedInDoubt counts such agents that the restore fences.
	Unfenced      []string `json:"unfenced,omitempty"`
	FencedInDoubt int      `json:"fenced_in_doubt,omitempty"`
}

// retentionView is the JSON form of what retention will remove from a restored cluster.
type retentionView struct {
	// PausedUntil is absent if retention is not paused.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	Agents      uint64    `json:"agents"`
	Versions    uint64    `json:"versions"`
}

// text describes v in one line.
func (v *retentionView) text() string {
	removed := cmdutil.Plural(v.Agents, "agent") + " and " + cmdutil.Plural(v.Versions, "version")
	switch {
	case v.PausedUntil.IsZero() && v.Versions == 0:
		return "retention is not paused, and has nothing to remove"
	case v.PausedUntil.IsZero():
		return "retention is not paused, and removes " + removed + " at once"
	case v.Versions == 0:
		return "retention is paused until " + cmdutil.FormatTime(v.PausedUntil) + ", and has no versions to remove then"
	}
	return "retention is paused until " + cmdutil.FormatTime(v.PausedUntil) + ", and then removes " + removed +
		"; change the policies to keep them, or end the pause with \"hawser retention resume\""
}

// restoreAll restores a whole archive into an empty cluster.
func restoreAll(r backupReader, o opened, conn *client.Client) (err error) {
	c, h := r.c, o.Header()
	options := backupclient.RestoreOptions{Options: displayOptions(r.env), WithoutAccess: c.Bool(flagWithoutAccess), DryRun: c.Bool(cmdutil.FlagDryRun)}
	options.Stall, options.PlanRetention = stallTimeout(c), true
	options.WithoutBootstrapTokens = cmdutil.Folder(c) != nil
	if options.Continues, err = continuedCluster(c, o.Header()); err != nil {
		return err
	}
	if source := hex.EncodeToString(h.ClusterID[:]); options.Continues != "" && !strings.EqualFold(options.Continues, source) {
		r.notef("the backup comes from cluster %s, but --%s selects cluster %s, which cannot be changed later", source, flagContinues, options.Continues)
	}
	lacksAccess := !options.WithoutAccess && r.noteLackingAccess(o)
	restored, err := backupclient.Restore(c.Context, conn, o.Archive, options)
	switch {
	case errors.Is(err, backupclient.ErrDamaged):
		return cmdutil.WithHint(err, "\"hawser snapshot verify\" lists the damage\n%s", damagedArchiveAdvice)
	case errors.Is(err, hawser.ErrRefused):
		if options.DryRun {
			r.notef("a dry run cannot detect whether the cluster was restored from this same archive; if it was, the real restore succeeds")
		}
		return cmdutil.WithHint(err, "use --%s, --%s or --%s to restore agents into a cluster that is in use", cmdutil.FlagAgent, cmdutil.FlagPrefix, cmdutil.FlagAt)
	case err != nil:
		return err
	}
	s, access := o.Summary(), restored.Access
	view := importedView{
		Agents: s.Agents, Deleted: s.Deleted, Versions: s.Versions, Continues: options.Continues, DryRun: options.DryRun,
		Tokens: len(access.Tokens), Rules: len(access.Rules), Enforced: access.Enforced,
		File: c.Args().First(), StateTime: o.Header().StateTime(), LaterBackups: len(o.later),
		Omitted: omitted(o.Header(), options.WithoutAccess || lacksAccess), Compared: restored.IsCompared, Repeated: restored.IsRepeated,
	}
	if o.store != nil {
		view.File = addressOf(o.store, o.file)
	}
	if plan := restored.Retention; plan != nil {
		view.Retention = &retentionView{plan.PausedUntil, plan.Agents, plan.Versions}
	}
	view.FencedInDoubt = restored.Fences.Fenced
	for _, id := range restored.Fences.Unfenced {
		view.Unfenced = append(view.Unfenced, id.String())
	}
	noteAccess(r.env, view)
	r.noteLackingSchedule(o)
	return printImported(r.env, c, view, o.Archive)
}

// noteLackingSchedule warns if the restore's source is a backup location, and its target is a folder that
// writes no backups. It does not create the settings, because no backup contains them, and because a copy
// must not write to the location of its source.
func (r backupReader) noteLackingSchedule(o opened) {
	target := cmdutil.Folder(r.c)
	if target == nil || o.store == nil {
		return
	}
	settings := filepath.Join(target.Node().Path, folder.BackupFile)
	if _, err := os.Stat(settings); errors.Is(err, fs.ErrNotExist) {
		r.notef("this folder writes no backups, because a backup does not contain %s; copy or create %s, which applies when the folder's node next starts",
			folder.BackupFile, settings)
	}
}

// noteLackingAccess warns if o omits its cluster's tokens and rules, and reports whether it does.
func (r backupReader) noteLackingAccess(o opened) (lacks bool) {
	const consequence = "a cluster restored from it is open to everyone until you enable access control"
	if o.Header().AccessWithheld {
		r.notef("the archive omits the tokens and access rules, because its writer was not an administrator; %s", consequence)
		return true
	}
	if o.store == nil {
		return false
	}
	lacks, err := backupstore.LacksAccess(r.c.Context, o.store, backupstore.Backup{File: o.file, Header: o.Header()}, r.query.Secrets)
	if err != nil {
		r.notef("the backup has no tokens or access rules, and the earlier archives cannot be checked for them: %v", err)
	} else if lacks {
		r.notef("the backup has no tokens or access rules, although an earlier archive has some; %s", consequence)
	}
	return lacks
}

// omitted describes the kinds of data that a restore of an archive with header h leaves out.
func omitted(h snapshot.Header, lacksAccess bool) (kinds []string) {
	switch {
	case h.Prefix != "":
		kinds = append(kinds, fmt.Sprintf("agents outside %s/%s", h.Namespace, h.Prefix))
	case !h.Whole():
		kinds = append(kinds, "namespaces other than "+h.Namespace)
	}
	switch {
	case !h.Work:
		kinds = append(kinds, "messages", "effects", "transactions", "cuts")
	case h.Prefix != "":
		kinds = append(kinds, "transactions", "cuts")
	case !h.TxnLog:
		kinds = append(kinds, "the transaction log")
	}
	if lacksAccess || !h.Whole() {
		kinds = append(kinds, "tokens and access rules")
	}
	return append(kinds, omittedByDesign...)
}

// noteAccess reports that a restore enables access control.
func noteAccess(env *cmdutil.Env, view importedView) {
	switch {
	case view.Enforced && view.DryRun:
		cmdutil.Notef(env.Stderr, "the restore would enable access control, and you would then need a token; use --%s to prevent this\n", flagWithoutAccess)
	case view.Enforced:
		cmdutil.Notef(env.Stderr, "access control is on, as it was in the archive's cluster; further commands need a token.\n"+
			"Tokens that were revoked after the archive was created are valid again; check \"hawser token list\"\n")
	}
}

// fenceLines describes the agents whose fences the restore had to infer.
func (v importedView) fenceLines() (lines []string) {
	if v.FencedInDoubt > 0 {
		lines = append(lines, "fenced, but perhaps never claimed: "+cmdutil.Plural(v.FencedInDoubt, "agent")+
			"; to allow their saves without a claim, run \"hawser agent unclaim --restored --all-namespaces\"")
	}
	if len(v.Unfenced) == 0 {
		return lines
	}
	lines = append(lines, "left unfenced: "+cmdutil.Plural(len(v.Unfenced), "agent")+
		" without a sign of a claim; this backup does not record fences, and the next claim fences an agent")
	for _, name := range v.Unfenced[:min(len(v.Unfenced), cmdutil.MaxNamesShown)] {
		lines = append(lines, "   "+cmdutil.Escape(name))
	}
	if more := len(v.Unfenced) - cmdutil.MaxNamesShown; more > 0 {
		lines = append(lines, fmt.Sprintf("   and %d more; the same command with -o json lists all", more))
	}
	return lines
}

func printImported(env *cmdutil.Env, c *cli.Context, view importedView, a *snapshot.Archive) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(view)
	}
	s := a.Summary()
	s.Tokens, s.Rules = uint64(view.Tokens), uint64(view.Rules)
	restored := fmt.Sprintf("%s with %s, as of %s", agentCount(view.Agents, view.Deleted), contentText(s), cmdutil.FormatTime(view.StateTime))
	var lines []string
	switch {
	case view.DryRun:
		lines = []string{"would restore " + restored}
	case view.Compared:
		lines = []string{"restored " + restored, "checked: the cluster's data equals " + cmdutil.Escape(view.File)}
	default:
		lines = []string{"already restored " + restored, "no data was changed: an earlier command has restored this backup, and the cluster keeps its later changes"}
	}
	lines = append(lines, "not included: "+cmdutil.Escape(strings.Join(view.Omitted, ", ")))
	if view.Retention != nil {
		lines = append(lines, view.Retention.text())
	}
	if view.Retention != nil && !view.Retention.PausedUntil.IsZero() && (view.DryRun || view.Compared) {
		lines = append(lines, fmt.Sprintf("queues wait %v under a concurrency limit, and one interval under a rate", queue.RestoreGrace))
	}
	if !view.Repeated {
		lines = append(lines, view.fenceLines()...)
	}
	err := env.Printf("%s\n", strings.Join(lines, "\n"))
	if view.Continues == "" && !view.DryRun && a.Header().Whole() { // a copy of one namespace does not replace its cluster
		cmdutil.Notef(env.Stderr, "clients of the archive's cluster do not use this cluster, and new effects get other idempotency keys;\n"+
			"if this cluster is the replacement, repeat the command with --%s %s\n", flagContinues, continuesArchive)
	}
	return err
}
