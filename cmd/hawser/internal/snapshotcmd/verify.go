// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/snapshot"
)

func verifyCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "rebuild every version in an archive and compare its SHA-256", ArgsUsage: "FILE",
		Description: `Needs no server. Verifies the hash of the whole file, the checksum of each
frame, the table of contents, and every version of every agent. Also checks that a
cluster would accept the whole archive. Reports the offset and agent of the first
damaged frame, and every version that cannot be restored. All other versions can be
restored (see "hawser snapshot extract"). The exit code is 1 if any check fails.

` + hashHelp + "\n\n" + chainHelp + `

Examples:
   hawser snapshot verify backup.hawser
   hawser snapshot verify backup.hawser -o json`,
		Flags: chainFlags("FILE"),
		Action: func(c *cli.Context) error {
			return withArchive(env, c, func(a *snapshot.Archive) error {
				report, err := verifyArchive(c.Context, env, a)
				if err != nil {
					return err
				}
				if cmdutil.WantsJSON(c) {
					err = env.WriteJSON(viewReport(c.Args().First(), a, report))
				} else {
					err = printReport(env, a, report)
				}
				if err != nil {
					return err
				}
				if err := report.Err(); err != nil {
					return cmdutil.WithHint(err, "%s", damagedArchiveAdvice)
				}
				return nil
			})
		},
	}
}

// damagedArchiveAdvice explains how to use a partly damaged archive.
const damagedArchiveAdvice = "a full restore refuses this archive, but you can restore the unlisted versions agent by agent:\n" +
	"\"hawser snapshot restore FILE --" + cmdutil.FlagAgent + " NAME\" (--" + cmdutil.FlagVersion + " N for an older version), or --" + cmdutil.FlagPrefix + ".\n" +
	"If the cluster is still running, save a new archive: the cluster marks corrupt versions as bad\n" +
	"within minutes, and an archive saved after that can be restored completely"

// verifyArchive verifies an archive with a progress bar.
func verifyArchive(ctx context.Context, env *cmdutil.Env, a *snapshot.Archive) (*snapshot.Report, error) {
	return backupclient.Verify(ctx, a, displayOptions(env))
}

func printReport(env *cmdutil.Env, a *snapshot.Archive, r *snapshot.Report) error {
	if len(r.Bad) > 0 {
		t := cmdutil.NewTable("AGENT", "VERSION", "REASON")
		for _, b := range r.Bad {
			t.Add(agentText(b.Agent), cmdutil.FormatNonZero(b.Number), b.Err.Error())
		}
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
		if len(r.Bad) == snapshot.MaxBad {
			cmdutil.Notef(env.Stderr, "hawser: only the first %d bad versions are shown\n", snapshot.MaxBad)
		}
	}
	if !r.OK() {
		return nil
	}
	defer noteHash(env)
	known := ""
	if r.KnownBad > 0 {
		known = fmt.Sprintf(" (%s already marked as bad in the cluster)", cmdutil.Plural(r.KnownBad, "version"))
	}
	return env.Printf("verified %s with %s, %d bytes of content, as of %s: all good%s, sha256 %s\n",
		agentCount(r.Agents, r.Deleted), contentText(a.Summary()), r.Bytes, cmdutil.FormatTime(a.Header().StateTime()), known, a.SHA256())
}

// ReportView is the JSON result of "snapshot verify".
type ReportView struct {
	File        string      `json:"file"`
	OK          bool        `json:"ok"`
	StateTime   time.Time   `json:"state_time"`
	SHA256      string      `json:"sha256"`
	SHA256OK    bool        `json:"sha256_ok"`
	Agents      uint64      `json:"agents"`
	Deleted     uint64      `json:"deleted"`
	Versions    uint64      `json:"versions"`
	Bytes       int64       `json:"bytes"`
	KnownBad    uint64      `json:"known_bad"`
	Faults      uint64      `json:"faults"`
	BadVersions uint64      `json:"bad_versions"`
	First       *damageView `json:"first"`
	Bad         []badView   `json:"bad"`
}

type damageView struct {
	Offset int64  `json:"offset"`
	Agent  string `json:"agent"`
	Reason string `json:"reason"`
}

type badView struct {
	Agent   string `json:"agent"`
	Version uint64 `json:"version"`
	Reason  string `json:"reason"`
}

func viewReport(path string, a *snapshot.Archive, r *snapshot.Report) ReportView {
	view := ReportView{
		File: path, OK: r.OK(), StateTime: a.Header().StateTime(), SHA256: a.SHA256().String(), SHA256OK: r.SHA256, Agents: r.Agents, Deleted: r.Deleted, Versions: r.Versions,
		Bytes: r.Bytes, KnownBad: r.KnownBad, Faults: r.Faults, BadVersions: r.BadVersions, Bad: []badView{},
	}
	if r.First != nil {
		view.First = &damageView{r.First.Offset, agentText(r.First.Agent), r.First.Err.Error()}
	}
	for _, b := range r.Bad {
		view.Bad = append(view.Bad, badView{agentText(b.Agent), b.Number, b.Err.Error()})
	}
	return view
}

// agentText returns an agent's full name, or "" for the zero ID.
func agentText(id hawser.AgentID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}
