// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/rewind"
)

// YesFlag returns the --yes flag of a command that calls [Env.ConfirmReport].
func YesFlag() cli.Flag {
	return &cli.BoolFlag{Name: FlagYes, Usage: "do not ask before finished work runs again"}
}

// Checker returns a maker of reports that observes --timeout.
func Checker(c *cli.Context, conn *client.Client) rewind.Checker {
	return rewind.Checker{Client: conn, Timeout: c.Duration(FlagTimeout)}
}

// PrintReport writes one warning line for each finding.
func (env *Env) PrintReport(report rewind.Report) {
	for _, f := range report {
		Notef(env.Stderr, "hawser: warning: %s: %s\n", Escape(f.Agent), Escape(f.Text))
	}
}

// NoteLaterSaves reports the versions that an agent saved after before was read, and that the version
// made has undone.
func (env *Env) NoteLaterSaves(before hawser.Agent, made hawser.Version) {
	if rewind.HasSavedSince(before, made) {
		Notef(env.Stderr, "hawser: %s: it saved while the command ran; the versions up to %d are undone too, and remain in its history\n",
			Escape(made.Agent.Name), made.Parent)
	}
}

// MayAsk reports whether a person can see and answer a question, and the flags permit one.
func (env *Env) MayAsk(c *cli.Context) bool {
	return IsTerminal(env.Stdin) && IsTerminal(env.Stderr) && !c.Bool(FlagYes) && !c.Bool(FlagDryRun)
}

// ConfirmReport prints a report. On a terminal, it then asks for confirmation if finished work reopens.
func (env *Env) ConfirmReport(c *cli.Context, report rewind.Report) error {
	env.PrintReport(report)
	if !report.Repeats() || !env.MayAsk(c) {
		return nil
	}
	return env.Confirm("Finished work can run again.")
}
