// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

const (
	flagBackups  = "backups"
	flagPatience = "patience"
)

// Command returns the "hawser doctor" command.
func Command(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "doctor", Usage: "diagnose problems in a cluster, and suggest commands to fix them",
		Description: `Queries every node that the endpoints know of, and compares the responses. Then
checks tokens, agents and runs. It reports nodes that are down or unresponsive within
seconds, and lists the checks that it skipped for lack of time or permission. It
changes nothing. In the suggested commands, replace the uppercase
placeholders.

The exit code is 0 if there are no problems (there may be hints), 1 if a problem was
found or a check for problems did not finish, and 5 if no node responds.

Examples:
   hawser doctor
   hawser doctor --backups /var/backups/hawser
   hawser doctor -o json`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: flagBackups, Usage: "also check this cluster's archives in `DIR` or s3://BUCKET/PREFIX"},
			&cli.StringFlag{
				Name: cmdutil.FlagBackupEvery, Value: "1d",
				Usage: "with --backups: expected `TIME` between archives, such as 6h, with two hours of tolerance; the nodes' schedule overrides the default",
			},
			&cli.DurationFlag{
				Name: flagPatience, Value: defaultTimeout, DefaultText: "2s for each node, and 1m for the checks of agents",
				Usage: "wait up to `TIME` for each node, and for the checks of agents",
			},
		}, cmdutil.ArchiveKeyFlags()...),
		Action: func(c *cli.Context) error {
			if err := checkClient(c); err != nil {
				return err
			}
			secrets, err := cmdutil.ReadKeys(c)
			if err != nil {
				return err
			}
			every, err := cmdutil.ParseAge(cmdutil.FlagBackupEvery, c.String(cmdutil.FlagBackupEvery))
			if err != nil {
				return err
			}
			if c.Duration(flagPatience) <= 0 {
				return cmdutil.UsageErrorf("--%s %s: must be positive", flagPatience, c.Duration(flagPatience))
			}
			e := examine(c, secrets, every)
			if env.Getenv("KUBERNETES_SERVICE_HOST") != "" || e.hasServiceNames() {
				e.adviseForKubernetes()
			}
			if cmdutil.WantsJSON(c) {
				if err := env.WriteJSON(e.ReportView); err != nil {
					return err
				}
			} else if err := printReport(env, e); err != nil {
				return err
			}
			if code := e.exitCode(); code != cmdutil.ExitOK {
				return &cmdutil.ExitError{Code: code}
			}
			return nil
		},
	}
}

// checkClient returns an error if no client can be created, for example because a file is missing.
func checkClient(c *cli.Context) error {
	conn, err := cmdutil.Dial(c, cmdutil.Endpoints(c))
	if err != nil {
		return err
	}
	return conn.Close()
}

// ReportView is the JSON form of the doctor's report. Keys are stable: add, never rename.
type ReportView struct {
	ClusterID string     `json:"cluster_id"`
	Leader    string     `json:"leader"`
	Nodes     []nodeView `json:"nodes"`
	Findings  []Finding  `json:"findings"`
	// BackupEvery is the backup interval of the nodes, such as "6h". It is empty if no node reports
	// a schedule.
	BackupEvery string `json:"backup_every"`
	// BackupIncrementalEvery is the interval between increments. BackupLagSeconds is the age of the
	// oldest change that no backup contains. Both are absent if no node writes increments.
	BackupIncrementalEvery string   `json:"backup_incremental_every,omitempty"`
	BackupLagSeconds       *float64 `json:"backup_lag_seconds,omitempty"`
	// RetentionPausedUntil is the time at which retention resumes after a restore. It is absent if
	// retention is not paused.
	RetentionPausedUntil time.Time `json:"retention_paused_until,omitzero"`
	// NotExamined lists the checks that did not finish, with reasons.
	NotExamined []string `json:"not_examined"`
}

// nodeView is the JSON form of a cluster member, or of an endpoint that matches no member.
type nodeView struct {
	// ID is empty if the node at the address is unknown.
	ID string `json:"id"`
	// Address is empty for a member whose client address is unknown.
	Address string `json:"address"`
	Answers bool   `json:"answers"`
	// Error is the reason why the node does not respond.
	Error string `json:"error"`
}

// Finding is a problem or a hint in the report.
type Finding struct {
	Name string `json:"name"`
	// Severity is critical, warning or hint.
	Severity string `json:"severity"`
	// About is the subject of the finding: a node ID, an agent name or an identity. It is empty if
	// the finding concerns the whole cluster.
	About   string   `json:"about"`
	Problem string   `json:"problem"`
	Follows string   `json:"follows"`
	Do      []string `json:"do"`
	// Runbook is the URL of the page with details.
	Runbook string `json:"runbook"`
}

// Severities, from most to least severe.
const (
	severityCritical = "critical"
	severityWarning  = "warning"
	severityHint     = "hint"
)

var severities = []string{severityCritical, severityWarning, severityHint}

func (e *report) exitCode() int {
	switch {
	case !slices.ContainsFunc(e.Nodes, func(n nodeView) bool { return n.Answers }):
		return cmdutil.ExitUnavailable
	case slices.ContainsFunc(e.Findings, func(d Finding) bool { return d.Severity != severityHint }):
		return cmdutil.ExitFailure
	}
	return cmdutil.ExitOK
}

func printReport(env *cmdutil.Env, e *report) error {
	var text strings.Builder
	answer, total := e.countNodes()
	verb := "answer"
	if answer == 1 || total == 1 {
		verb = "answers"
	}
	fmt.Fprintf(&text, "%d of %s %s", answer, cmdutil.Plural(total, "node"), verb)
	if e.Leader != "" && len(e.serving()) > 0 {
		fmt.Fprintf(&text, ", %s leads", e.Leader)
	}
	if e.BackupEvery != "" {
		fmt.Fprintf(&text, ", an archive is scheduled every %s", e.BackupEvery)
	}
	if e.BackupLagSeconds != nil {
		fmt.Fprintf(&text, " and an increment every %s, the backups are %.0f s behind", e.BackupIncrementalEvery, *e.BackupLagSeconds)
	}
	text.WriteString("\n")
	if !e.RetentionPausedUntil.IsZero() {
		text.WriteString(cmdutil.RetentionPauseText(e.RetentionPausedUntil) + "\n")
	}
	for _, d := range e.Findings {
		fmt.Fprintf(&text, "\n%s: %s", strings.ToUpper(d.Severity), d.Name)
		if d.About != "" {
			fmt.Fprintf(&text, " (%s)", cmdutil.Escape(d.About))
		}
		fmt.Fprintf(&text, "\n  %s\n", cmdutil.Escape(d.Problem))
		if d.Follows != "" {
			fmt.Fprintf(&text, "  %s\n", d.Follows)
		}
		for _, line := range d.Do {
			fmt.Fprintf(&text, "    %s\n", line)
		}
		if d.Runbook != "" {
			fmt.Fprintf(&text, "  %s\n", d.Runbook)
		}
	}
	if len(e.Findings) == 0 {
		text.WriteString("nothing is wrong\n")
	}
	for i, what := range e.NotExamined {
		if i == 0 {
			text.WriteString("\n")
		}
		fmt.Fprintf(&text, "not examined: %s\n", cmdutil.Escape(what))
	}
	if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}
