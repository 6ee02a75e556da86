// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

const flagSince = "since"

func (p *program) audit() *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "list who did what",
		Description: `Lists changes to nodes, to access, and to the histories and claims of agents,
oldest first. The list covers calls to all nodes. A save appears only if it ended a claim
(--force). "hawser state versions" lists all saves.

IDENTITY is the authenticated name of the caller, and is empty while access control is
off. INSTANCE is the name that the caller gave itself. The cluster's own actions, such as
retention, have no address. With --output json every line is an object.

Examples:
   hawser audit --since 1h
   hawser audit --agent crew/a --version 7
   hawser audit --identity ci-runner --refused
   hawser audit --follow -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagSince, Usage: "begin this `TIME` ago, such as 1h or 7d, or at a time such as 2026-01-31T08:00:00Z"},
			&cli.StringFlag{Name: "identity", Usage: "only what `NAME` did"},
			&cli.StringFlag{Name: "agent", Usage: "only what concerns `AGENT`, or the agents below it if the name ends with a slash"},
			&cli.Uint64Flag{Name: "version", Usage: "only what concerns version `N` of the agent"},
			&cli.BoolFlag{Name: "refused", Usage: "only calls that were refused"},
			&cli.BoolFlag{Name: "follow", Usage: "wait for more until interrupted"},
		},
		Action: p.runAudit,
	}
}

func (p *program) runAudit(c *cli.Context) error {
	q := client.AuditQuery{
		Identity: c.String("identity"), Agent: c.String("agent"), Version: c.Uint64("version"), Refused: c.Bool("refused"), Follow: c.Bool("follow"),
	}
	if q.Version != 0 && q.Agent == "" {
		return usageErrorf("--version needs --agent")
	}
	if c.IsSet(flagNamespace) {
		q.Namespace = c.String(flagNamespace)
	}
	var err error
	if q.Since, err = parseTime(flagSince, c.String(flagSince), time.Now()); err != nil {
		return err
	}
	if !q.Follow {
		return withAnswers(c, func(ctx context.Context, conn *client.Client) error { return p.printAudit(ctx, c, conn, q) })
	}
	return withoutTimeout(c, func(conn *client.Client) error { return p.printAudit(c.Context, c, conn, q) })
}

// printAudit prints one line per entry as the entries arrive.
func (p *program) printAudit(ctx context.Context, c *cli.Context, conn *client.Client, q client.AuditQuery) error {
	t, hasRows := newTable("TIME", "IDENTITY", "FROM", "INSTANCE", "ACTION", "ON", "DETAIL", "RESULT"), false
	for e, err := range conn.Cluster().Audit(ctx, q) {
		switch {
		case q.Follow && ctx.Err() != nil:
			return nil // an interrupt is the normal way to end --follow
		case err != nil:
		case wantsJSON(c):
			err = p.writeLine(jsonview.OfAuditEntry(e, hawser.Code.String))
		case q.Follow:
			t.add(auditRow(e)...)
			err = t.write(p.stdout)
		default:
			hasRows, err = true, t.stream(p.stdout, auditRow(e)...)
		}
		if err != nil {
			return err
		}
	}
	if !hasRows {
		return nil
	}
	return t.write(p.stdout)
}

func auditRow(e client.AuditEntry) []string {
	result := "done"
	if e.Code != hawser.CodeOK {
		result = "refused: " + e.Code.String()
	}
	if e.Count > 1 {
		result += fmt.Sprintf(", %d times", e.Count)
	}
	return []string{clock(e.Time), e.Identity, cmp.Or(e.Address, "(cluster)"), e.Instance, e.Action, auditSubject(e), e.Detail, result}
}

// auditSubject formats the subject of an entry: an agent with its versions, or a namespace.
func auditSubject(e client.AuditEntry) string {
	name := e.Agent.Name
	if e.Agent.Namespace != hawser.DefaultNamespace || name == "" {
		name = strings.TrimSuffix(e.Agent.Namespace+"/"+name, "/")
	}
	var versions []string
	for _, r := range e.Versions {
		if r.First == r.Last {
			versions = append(versions, number(r.First))
		} else {
			versions = append(versions, number(r.First)+"-"+number(r.Last))
		}
	}
	if len(versions) == 0 {
		return name
	}
	return name + "@" + strings.Join(versions, ",")
}

func (p *program) clusterAudit() *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "show and change what the audit trail keeps",
		Description: `Without flags the command shows what the trail keeps. The cluster removes the
oldest entries when they exceed the age or size limit. "hawser audit" lists them.

Examples:
   hawser cluster audit
   hawser cluster audit --keep 365d --max-mib 256
   hawser cluster audit --reads`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "keep", Usage: "keep entries for this `DURATION`, such as 90d"},
			&cli.Uint64Flag{Name: "max-mib", Usage: "limit the entries to `N` MiB"},
			&cli.BoolFlag{Name: "reads", Usage: "record who restores states; --reads=false turns that off"},
		},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			s, err := conn.Cluster().AuditSettings(ctx)
			if err != nil {
				return err
			}
			if err = changeAudit(c, &s); err == nil && slices.ContainsFunc([]string{"keep", "max-mib", "reads"}, c.IsSet) {
				err = conn.Cluster().SetAuditSettings(ctx, s)
			}
			if err != nil {
				return err
			}
			return p.printAuditSettings(c, s)
		}),
	}
}

// changeAudit updates s from the flags that are set.
func changeAudit(c *cli.Context, s *client.AuditSettings) (err error) {
	if c.IsSet("keep") {
		s.MaxAge, err = parseAge("keep", c.String("keep"))
	}
	if c.IsSet("max-mib") {
		s.MaxBytes = min(c.Uint64("max-mib"), 1<<40) << 20
	}
	if c.IsSet("reads") {
		s.Reads = c.Bool("reads")
	}
	return err
}

func (p *program) printAuditSettings(c *cli.Context, s client.AuditSettings) error {
	if wantsJSON(c) {
		return p.writeJSON(struct {
			MaxAge   string `json:"max_age"`
			MaxBytes uint64 `json:"max_bytes"`
			Reads    bool   `json:"reads"`
		}{s.MaxAge.String(), s.MaxBytes, s.Reads})
	}
	reads := "not noted"
	if s.Reads {
		reads = "noted"
	}
	return fields(p.stdout, "kept for", ageText(s.MaxAge), "at most", fmt.Sprintf("%d MiB", s.MaxBytes>>20), "reads", reads)
}
