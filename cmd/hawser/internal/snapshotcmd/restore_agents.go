// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// labelArchive is the label on a version that was restored from an archive. Its value consists of a
// prefix of the archive's SHA-256 and a reference to the original version.
const labelArchive = wire.LabelArchive

// RestoredView is the JSON result of restoring one agent.
type RestoredView struct {
	Namespace string `json:"namespace"`
	Agent     string `json:"agent"`
	// FromAgent and FromVersion identify the version in the archive. Version is the number of the
	// new version, or of the existing head if the agent already had this content. Version is 0 if a
	// dry run skipped the save.
	FromAgent   string `json:"from_agent"`
	FromVersion uint64 `json:"from_version"`
	Version     uint64 `json:"version"`
	Size        int64  `json:"size"`
	SHA256      string `json:"sha256"`
	Action      string `json:"action"`
	DryRun      bool   `json:"dry_run"`
}

// Values of RestoredView.Action.
const (
	actionCreate = "create"
	actionAppend = "append"
	actionNone   = "unchanged"
)

// restoreAgents appends versions from the archive to agents of a running cluster. It rebuilds and
// verifies all versions before it saves the first.
func restoreAgents(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client) error {
	at, err := cmdutil.AtFromFlag(c.Context, c, conn)
	if err != nil {
		return err
	}
	entries, err := selectEntries(env, c, a)
	if err != nil {
		return err
	}
	if !at.IsZero() {
		cmdutil.Notef(env.Stderr, "hawser: restoring the versions as of %s\n", cmdutil.FormatTime(at))
		if made := a.Header().CreatedAt; made.Before(at) {
			cmdutil.Notef(env.Stderr, "hawser: the archive was created earlier, at %s, and does not contain later saves\n", cmdutil.FormatTime(made))
		}
	}
	entries, subgraphsAt, err := withConversation(env, c, a, conn, entries, at)
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	targets, unknown := findTargets(c, entries, conn)
	restored := map[string]bool{}
	numbers, tooNew := make([]uint64, len(entries)), 0
	var changed []target
	var selected []*restoredAgent
	for i, e := range entries {
		if err := c.Err(); err != nil {
			return err
		}
		which, isSubgraph := versionSelector{c.Uint64(cmdutil.FlagVersion), at}, c.String(cmdutil.FlagAgent) != "" && i < len(entries)-1
		if isSubgraph {
			which = versionSelector{at: subgraphsAt}
		}
		v, _, err := rebuild(c.Context, env, a, e, which)
		switch {
		case errors.Is(err, versiontime.ErrTooEarly) && (isSubgraph || c.String(cmdutil.FlagAgent) == ""):
			tooNew++
		case errors.Is(err, hawser.ErrVersionGone) && c.String(cmdutil.FlagAgent) == "" && canSkip(a, entries, e):
			cmdutil.Notef(env.Stderr, "hawser: warning: skipped %s\n", cmdutil.Escape(err.Error()))
		case err != nil:
			return fmt.Errorf("nothing was restored: %w", err)
		case unknown == nil:
			numbers[i], restored[targets[i].id.Name] = v.Number, true
			selected = append(selected, &restoredAgent{to: targets[i], from: e.ID, version: v})
			if !targets[i].has(v) {
				changed = append(changed, targets[i])
			}
		}
	}
	if tooNew > 0 {
		cmdutil.Notef(env.Stderr, "hawser: skipped %s with no archived version from that time\n", cmdutil.Plural(uint64(tooNew), "agent"))
	}
	if unknown != nil { // report cluster errors only now, so that archive errors take precedence
		return unknown
	}
	if err := checkRestorable(c, conn, changed); err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	warnAboutErased(env, c, a, conn, entries)
	warnAboutReused(env, c, a, conn, selected)
	if err := confirmRenamed(env, c, changed); err != nil {
		return err
	}
	withJournal, err := restoreWork(env, c, a, conn, selected)
	if err != nil {
		return fmt.Errorf("no state was restored: %w", err)
	}
	done := []RestoredView{}
	defer func() { finishThreads(env, c, a, conn, done) }()
	for i, e := range entries {
		if numbers[i] == 0 {
			continue
		}
		v, state, err := rebuild(c.Context, env, a, e, versionSelector{number: numbers[i]})
		if err != nil {
			return errors.Join(err, printRestored(env, c, done))
		}
		if v.ContentType == thread.ContentType && targets[i].head != 0 && !c.Bool(cmdutil.FlagDryRun) {
			if err := emptyLaterSubgraphs(c, conn, targets[i].id.Name, restored); err != nil {
				return errors.Join(err, printRestored(env, c, done))
			}
		}
		one, err := retryIfServed(c, conn, targets[i], func(to target) (RestoredView, error) {
			to.withJournal = withJournal[to.id.Name]
			return restoreOne(env, c, a, conn, hawser.VersionRef{Agent: e.ID, Number: v.Number}, to, v, state)
		})
		if err != nil {
			return errors.Join(err, printRestored(env, c, done))
		}
		done = append(done, one)
	}
	return printRestored(env, c, done)
}

// maxDeletedShown is the maximum number of deleted agents that a restore names.
const maxDeletedShown = 5

// selectEntries returns the entries that the command line selects. An empty selection is an error.
func selectEntries(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive) ([]snapshot.Entry, error) {
	if name := c.String(cmdutil.FlagAgent); name != "" {
		id, err := hawser.NewAgentID(c.String(cmdutil.FlagNamespace), name)
		if err != nil {
			return nil, err
		}
		e, err := a.Agent(id)
		if err == nil && e.Live == 0 {
			err = &hawser.Error{Code: hawser.CodeNotFound, Op: "agent", Key: id.String(), Msg: "was deleted before the archive was created"}
		}
		return []snapshot.Entry{e}, err
	}
	prefix, err := hawser.NewPrefix(c.String(cmdutil.FlagPrefix))
	if err != nil {
		return nil, err
	}
	var entries []snapshot.Entry
	var deleted []string
	for e, err := range a.Agents(c.String(cmdutil.FlagNamespace), prefix) {
		switch {
		case err != nil:
			return nil, err
		case e.Live == 0:
			deleted = append(deleted, cmdutil.Escape(e.ID.String()))
		default:
			entries = append(entries, e)
		}
	}
	if n := len(deleted); n > 0 && (c.IsSet(cmdutil.FlagAt) || c.IsSet(flagAs)) {
		names := strings.Join(deleted[:min(n, maxDeletedShown)], ", ")
		if n > maxDeletedShown {
			names += fmt.Sprintf(" and %d more", n-maxDeletedShown)
		}
		cmdutil.Notef(env.Stderr, "hawser: skipped agents that were deleted before the archive was created: %s; try \"hawser agent undelete\", or an older archive\n", names)
	}
	if len(entries) == 0 {
		return nil, noAgentsError(c.String(cmdutil.FlagNamespace), prefix)
	}
	return entries, nil
}

// rebuild returns a version of an agent and its verified content. It rejects agent names that a
// cluster would not accept.
func rebuild(ctx context.Context, env *cmdutil.Env, a *snapshot.Archive, e snapshot.Entry, which versionSelector) (*snapshot.Version, []byte, error) {
	if id, err := hawser.NewAgentID(e.ID.Namespace, e.ID.Name); err != nil || id != e.ID {
		return nil, nil, errors.Join(fmt.Errorf("invalid agent name %q in the archive", e.ID.String()), err)
	}
	h, err := openHistory(env, a, e.ID)
	if err != nil {
		return nil, nil, err
	}
	number, err := which.numberIn(h)
	if err != nil {
		return nil, nil, err
	}
	v, state, err := pickVersion(ctx, h, number, cmdutil.ShellQuote([]string{"--" + cmdutil.FlagAgent, e.ID.Name})+" ")
	if err != nil && hawser.CodeOf(err) != hawser.CodeNotFound {
		err = fmt.Errorf("agent %q: %w", e.ID.String(), err)
	}
	return v, state, err
}

// target is an agent in the cluster that receives a version from the archive.
type target struct {
	id     hawser.AgentID
	head   uint64 // number of the newest version, or 0 if the agent has none
	sha256 hawser.Hash
	tags   []string
	// created is the agent's creation time, and marks are those of its newest version.
	created time.Time
	marks   marks
	// withJournal ties the save to the restored journal. It is nil if the cluster is too old.
	withJournal client.SaveOption
	// wasOwned is true if the agent accepts saves only from its owner, or with force.
	wasOwned bool
}

// labelFinished is the label of a version with which an agent has finished.
const labelFinished = "hawser.finished"

// marks holds the parts of a version, other than its state, that determine how the agent continues.
type marks struct {
	isFinished   bool
	wake, schema string
}

func marksOf(v hawser.Version) marks {
	return marks{isFinished: client.Finished(v), wake: v.Labels[hawser.LabelWake], schema: v.Schema}
}

// has reports whether restoring v would change nothing, or would change an agent that the LangGraph
// server must keep.
func (t target) has(v *snapshot.Version) bool {
	hasStaleTags := layout.HasDerivedTags(t.id.Name) && len(v.Tags) > 0 && !slices.Equal(t.tags, v.Tags)
	isSame := t.sha256 == v.SHA256 && t.marks == marksOf(v.Version) && !hasStaleTags
	return t.head != 0 && (isSame || layout.IsBookkeeping(t.id.Name))
}

// findTargets returns the target agent of each entry, with the agent's current head. Call it before
// rebuilding the versions, which can take minutes. If another client saves in the meantime, the
// restore fails with a conflict instead of overwriting that save.
func findTargets(c *cli.Context, entries []snapshot.Entry, conn *client.Client) ([]target, error) {
	targets := make([]target, len(entries))
	for i, e := range entries {
		id, err := renamed(c, e.ID)
		if err != nil {
			return nil, err
		}
		if targets[i], err = findTarget(c, conn, id); err != nil {
			return nil, err
		}
	}
	return targets, nil
}

func findTarget(c *cli.Context, conn *client.Client, id hawser.AgentID) (target, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	info, err := conn.Agent(id.Name).Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return target{}, err
	}
	to := target{id: id, wasOwned: info.Fenced, created: info.CreatedAt}
	if v := info.Version; v != nil {
		to.head, to.sha256, to.tags, to.marks = v.Number, v.SHA256, v.Tags, marksOf(*v)
	}
	return to, nil
}

// renamed returns the name that --as gives to an agent of the archive.
func renamed(c *cli.Context, id hawser.AgentID) (hawser.AgentID, error) {
	as := c.String(flagAs)
	if as == "" {
		return id, nil
	}
	if c.String(cmdutil.FlagAgent) == "" {
		prefix, err := hawser.NewPrefix(c.String(cmdutil.FlagPrefix))
		if err != nil {
			return id, err
		}
		as = strings.TrimSuffix(as, "/") + strings.TrimPrefix(id.Name, strings.TrimSuffix(prefix, "/"))
	} else if root, err := hawser.NewAgentID(id.Namespace, c.String(cmdutil.FlagAgent)); err == nil && root != id {
		as = layout.SubgraphPrefix(as) + strings.TrimPrefix(id.Name, layout.SubgraphPrefix(root.Name))
	}
	return hawser.NewAgentID(id.Namespace, as)
}

// confirmRenamed asks for confirmation if --prefix with --as would change existing agents.
func confirmRenamed(env *cmdutil.Env, c *cli.Context, changed []target) error {
	if c.String(cmdutil.FlagPrefix) == "" || !c.IsSet(flagAs) || c.Bool(cmdutil.FlagYes) || c.Bool(cmdutil.FlagDryRun) {
		return nil
	}
	existing := slices.DeleteFunc(slices.Clone(changed), func(t target) bool { return t.head == 0 })
	if len(existing) == 0 {
		return nil
	}
	for _, t := range existing[:min(len(existing), cmdutil.MaxNamesShown)] {
		cmdutil.Notef(env.Stderr, "   %s\n", cmdutil.Escape(t.id.Name))
	}
	return env.Confirm(fmt.Sprintf("This saves a new version of %s that the cluster already has (--%s lists them all).", cmdutil.Plural(len(existing), "agent"), cmdutil.FlagDryRun))
}

// restoreOne saves one version to the target agent. The save fails if the agent's head has changed
// since findTargets read it.
func restoreOne(
	env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, from hawser.VersionRef, to target, v *snapshot.Version, state []byte,
) (RestoredView, error) {
	one := RestoredView{
		Namespace: to.id.Namespace, Agent: to.id.Name, FromAgent: from.Agent.String(), FromVersion: from.Number,
		Size: v.Size, SHA256: v.SHA256.String(), DryRun: c.Bool(cmdutil.FlagDryRun), Action: actionAppend,
	}
	switch {
	case to.head == 0:
		one.Action = actionCreate
	case to.has(v):
		one.Action, one.Version = actionNone, to.head
	}
	if one.DryRun || one.Action == actionNone {
		return one, nil
	}
	options := []client.SaveOption{client.ExpectVersion(to.head), client.ContentType(v.ContentType), client.Schema(v.Schema)}
	if to.withJournal != nil {
		options = append(options, to.withJournal)
	}
	keepsTags := to.head != 0 && !layout.HasDerivedTags(to.id.Name) // as in a rollback
	if len(v.Tags) > 0 && !keepsTags {
		options = append(options, thread.TagOptions(v.Tags, v.Order)...)
	}
	if to.wasOwned || c.Bool(cmdutil.FlagForce) {
		if err := checkOwner(c, conn, to); err != nil { // check again, because restoring the earlier agents may have taken minutes
			return one, err
		}
		options = append(options, client.Force())
	}
	ctx, cancel := cmdutil.TransferContext(c)
	defer cancel()
	saved, err := conn.Agent(to.id.Name).Save(ctx, state, append(options, restoreLabels(env, a, from, v)...)...)
	if err != nil {
		return one, err
	}
	one.Version = saved.Number
	return one, nil
}

// restoreLabels returns the labels for a restored version: the labels of v, plus the label that
// records the source archive. If that exceeds the limit on labels, it drops the user's last label.
func restoreLabels(env *cmdutil.Env, a *snapshot.Archive, from hawser.VersionRef, v *snapshot.Version) []client.SaveOption {
	var options []client.SaveOption
	var ours, others []string
	for _, key := range slices.Sorted(maps.Keys(v.Labels)) {
		if strings.HasPrefix(key, "hawser.") {
			ours = append(ours, key)
		} else {
			others = append(others, key)
		}
	}
	for _, key := range append(ours, others...) {
		switch {
		case key == labelArchive: // drop the label from an earlier restore, because this restore sets its own
		case thread.IsRunLabel(v.Version, key):
		case key == labelFinished && !client.Finished(v.Version): // a rollback or fork has only copied the label
		case len(options) == hawser.MaxLabels-1:
			cmdutil.Notef(env.Stderr, "hawser: %s: too many labels; dropped %q to add %s\n", cmdutil.Escape(from.String()), cmdutil.Escape(key), labelArchive)
		default:
			options = append(options, client.Label(key, v.Labels[key]))
		}
	}
	return append(options, client.Label(labelArchive, archiveLabel(a.SHA256(), from)))
}

// archiveLabel returns the value of the label that records from which archive and version a
// restored version came. It truncates the value at a character boundary if the agent's name is too
// long.
func archiveLabel(sha hawser.Hash, from hawser.VersionRef) string {
	value := sha.String()[:16] + " " + from.String()
	if len(value) <= hawser.MaxLabelValue {
		return value
	}
	n := hawser.MaxLabelValue
	for !utf8.RuneStart(value[n]) {
		n--
	}
	return value[:n]
}

func printRestored(env *cmdutil.Env, c *cli.Context, done []RestoredView) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(done)
	}
	t := cmdutil.NewTable("AGENT", "ACTION", "FROM", "VERSION", "SIZE")
	for _, r := range done {
		t.Add(r.Namespace+"/"+r.Agent, r.Action, fmt.Sprintf("%s@%d", r.FromAgent, r.FromVersion), cmdutil.FormatNonZero(r.Version), strconv.FormatInt(r.Size, 10))
	}
	if c.Bool(cmdutil.FlagDryRun) {
		cmdutil.Notef(env.Stderr, "hawser: dry run: nothing was changed\n")
	}
	return t.Write(env.Stdout)
}
