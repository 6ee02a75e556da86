// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/restore"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/snapshot"
)

// RestoredView is the JSON result of restoring one agent.
type RestoredView struct {
	Namespace string `json:"namespace"`
	Agent     string `json:"agent"`
	// FromAgent and FromVersion identify the version in the archive. Version is the number of the
	// new version, or of the existing head if the agent already had this content. Version is 0 if a
	// dry run skipped the save.
	FromAgent   string        `json:"from_agent"`
	FromVersion uint64        `json:"from_version"`
	Version     uint64        `json:"version"`
	Size        int64         `json:"size"`
	SHA256      string        `json:"sha256"`
	Action      string        `json:"action"`
	DryRun      bool          `json:"dry_run"`
	Report      rewind.Report `json:"report"`
}

// restoreAgents plans a partial restore, and applies the plan unless --dry-run is set.
func restoreAgents(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client) error {
	req, err := restoreRequest(env, c, conn)
	if err != nil {
		return err
	}
	if !req.At.IsZero() {
		req.Note("restoring the versions as of " + cmdutil.FormatTime(req.At))
		if made := a.Header().CreatedAt; made.Before(req.At) {
			req.Note("the archive was created earlier, at " + cmdutil.FormatTime(made) + ", and does not contain later saves")
		}
	}
	plan, err := restore.NewPlan(c.Context, conn, a, req)
	if err != nil {
		return err
	}
	if c.Bool(cmdutil.FlagDryRun) {
		env.PrintReport(plan.Report)
		return printRestored(env, c, viewRestored(plan, true))
	}
	if err := confirmRestore(env, c, req, plan); err != nil {
		return err
	}
	err = plan.Apply(c.Context)
	for _, s := range plan.Steps {
		env.NoteLaterSaves(s.Planned, s.Made)
	}
	env.PrintReport(plan.Recheck(c.Context))
	return errors.Join(err, printRestored(env, c, viewRestored(plan, false)))
}

func restoreRequest(env *cmdutil.Env, c *cli.Context, conn *client.Client) (restore.Request, error) {
	at, err := cmdutil.AtFromFlag(c.Context, c, conn)
	req := restore.Request{
		Agent: c.String(cmdutil.FlagAgent), Prefix: c.String(cmdutil.FlagPrefix), As: c.String(flagAs),
		Number: c.Uint64(cmdutil.FlagVersion), At: at, HasNumber: c.IsSet(cmdutil.FlagVersion),
		Force: c.Bool(cmdutil.FlagForce), Timeout: c.Duration(cmdutil.FlagTimeout),
		Note: func(text string) { cmdutil.Notef(env.Stderr, "hawser: %s\n", cmdutil.Escape(text)) },
	}
	if c.IsSet(cmdutil.FlagTimeout) {
		req.TransferTimeout = req.Timeout
	}
	return req, err
}

// confirmRestore prints the report. Even without a terminal, it asks if --prefix with --as would change existing agents.
func confirmRestore(env *cmdutil.Env, c *cli.Context, req restore.Request, plan *restore.Plan) error {
	existing := slices.DeleteFunc(slices.Clone(plan.Steps), func(s *restore.Step) bool { return s.To.Version == nil || s.IsUnchanged() })
	overwritesOthers := req.Prefix != "" && req.As != "" && len(existing) > 0
	if !overwritesOthers || c.Bool(cmdutil.FlagYes) {
		return env.ConfirmReport(c, plan.Report)
	}
	env.PrintReport(plan.Report)
	for _, s := range existing[:min(len(existing), cmdutil.MaxNamesShown)] {
		cmdutil.Notef(env.Stderr, "   %s\n", cmdutil.Escape(s.To.ID.Name))
	}
	return env.Confirm(fmt.Sprintf("This saves a new version of %s that the cluster already has (--%s lists them all).", cmdutil.Plural(len(existing), "agent"), cmdutil.FlagDryRun))
}

// viewRestored describes the completed steps of a plan, or all steps in a dry run.
func viewRestored(plan *restore.Plan, isDryRun bool) []RestoredView {
	views, reports := []RestoredView{}, plan.Report.ByAgent()
	for _, s := range plan.Steps {
		view := RestoredView{
			Namespace: s.To.ID.Namespace, Agent: s.To.ID.Name, FromAgent: s.From.String(), FromVersion: s.Version.Number,
			Version: s.Saved, Size: s.Version.Size, SHA256: s.Version.SHA256.String(), Action: "append", DryRun: isDryRun,
			Report: append(rewind.Report{}, reports[s.To.ID.Name]...),
		}
		switch {
		case s.Saved == 0 && !isDryRun:
			continue
		case s.To.Version == nil:
			view.Action = "create"
		case s.IsUnchanged():
			view.Action, view.Version = "unchanged", s.To.Version.Number
		}
		views = append(views, view)
	}
	return views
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
