// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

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
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// AuditCommand returns the "hawser audit" command.
func AuditCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "list the entries of the audit log",
		Description: `Lists changes to nodes, to access control, and to the histories and claims of
agents, oldest first. The log covers calls to all nodes. A save appears only if it ended
a claim (--force). "hawser state versions" lists all saves.

IDENTITY is the authenticated name of the caller, and is empty while access control is
disabled. INSTANCE is the name that the caller reported. The cluster's own actions, such
as retention, have no address. With --output json, each line is a JSON object.

Examples:
   hawser audit --since 1h
   hawser audit --agent crew/a --version 7
   hawser audit --identity ci-runner --refused
   hawser audit --follow -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagSince, Usage: "start at `TIME`: an age such as 1h or 7d, or a time such as 2026-01-31T08:00:00Z"},
			&cli.StringFlag{Name: "identity", Usage: "show only calls by the identity `NAME`"},
			&cli.StringFlag{Name: "agent", Usage: "show only entries for `AGENT`; a name that ends with a slash is a prefix"},
			&cli.Uint64Flag{Name: "version", Usage: "show only entries for version `N` of the agent"},
			&cli.BoolFlag{Name: "refused", Usage: "show only refused calls"},
			&cli.BoolFlag{Name: "follow", Usage: "wait for new entries until interrupted"},
		},
		Action: func(c *cli.Context) error { return runAudit(env, c) },
	}
}

func runAudit(env *cmdutil.Env, c *cli.Context) error {
	q := client.AuditQuery{
		Identity: c.String("identity"), Agent: c.String("agent"), Version: c.Uint64("version"), Refused: c.Bool("refused"), Follow: c.Bool("follow"),
	}
	if q.Version != 0 && q.Agent == "" {
		return cmdutil.UsageErrorf("--version requires --agent")
	}
	if c.IsSet(cmdutil.FlagNamespace) {
		q.Namespace = c.String(cmdutil.FlagNamespace)
	}
	var err error
	if q.Since, err = cmdutil.ParseTime(cmdutil.FlagSince, c.String(cmdutil.FlagSince), time.Now()); err != nil {
		return err
	}
	if !q.Follow {
		return cmdutil.WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error { return printAudit(ctx, env, c, conn, q) })
	}
	return cmdutil.WithoutTimeout(c, func(conn *client.Client) error { return printAudit(c.Context, env, c, conn, q) })
}

// printAudit prints one line per entry as the entries arrive.
func printAudit(ctx context.Context, env *cmdutil.Env, c *cli.Context, conn *client.Client, q client.AuditQuery) error {
	t, hasRows := cmdutil.NewTable("TIME", "IDENTITY", "FROM", "INSTANCE", "ACTION", "ON", "DETAIL", "RESULT"), false
	for e, err := range conn.Cluster().Audit(ctx, q) {
		switch {
		case q.Follow && ctx.Err() != nil:
			return nil // an interrupt is the normal way to end --follow
		case err != nil:
		case cmdutil.WantsJSON(c):
			err = env.WriteLine(jsonview.OfAuditEntry(e, hawser.Code.String))
		case q.Follow:
			t.Add(auditRow(e)...)
			err = t.Write(env.Stdout)
		default:
			hasRows, err = true, t.Stream(env.Stdout, auditRow(e)...)
		}
		if err != nil {
			return err
		}
	}
	if !hasRows {
		return nil
	}
	return t.Write(env.Stdout)
}

func auditRow(e client.AuditEntry) []string {
	result := "done"
	if e.Code != hawser.CodeOK {
		result = "refused: " + e.Code.String()
	}
	if e.Count > 1 {
		result += fmt.Sprintf(", %d times", e.Count)
	}
	return []string{cmdutil.FormatTime(e.Time), e.Identity, cmp.Or(e.Address, "(cluster)"), e.Instance, e.Action, auditSubject(e), e.Detail, result}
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
			versions = append(versions, cmdutil.FormatUint(r.First))
		} else {
			versions = append(versions, cmdutil.FormatUint(r.First)+"-"+cmdutil.FormatUint(r.Last))
		}
	}
	if len(versions) == 0 {
		return name
	}
	return name + "@" + strings.Join(versions, ",")
}

// ClusterAuditCommand returns the "hawser cluster audit" command.
func ClusterAuditCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "show or change the settings of the audit log",
		Description: `Without flags, shows the current settings. The cluster removes the oldest
entries when the audit log exceeds its age or size limit. "hawser audit" lists the
entries.

Examples:
   hawser cluster audit
   hawser cluster audit --keep 365d --max-mib 256
   hawser cluster audit --reads`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "keep", Usage: "keep entries for this `DURATION`, such as 90d"},
			&cli.Uint64Flag{Name: "max-mib", Usage: "limit the audit log to `N` MiB"},
			&cli.BoolFlag{Name: "reads", Usage: "also record reads of states; --reads=false disables this"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			s, err := conn.Cluster().AuditSettings(ctx)
			if err != nil {
				return err
			}
			if err = applyAuditFlags(c, &s); err == nil && slices.ContainsFunc([]string{"keep", "max-mib", "reads"}, c.IsSet) {
				err = conn.Cluster().SetAuditSettings(ctx, s)
			}
			if err != nil {
				return err
			}
			return printAuditSettings(env, c, s)
		}),
	}
}

// applyAuditFlags updates s from the flags that are set.
func applyAuditFlags(c *cli.Context, s *client.AuditSettings) (err error) {
	if c.IsSet("keep") {
		s.MaxAge, err = cmdutil.ParseAge("keep", c.String("keep"))
	}
	if c.IsSet("max-mib") {
		s.MaxBytes = min(c.Uint64("max-mib"), 1<<40) << 20
	}
	if c.IsSet("reads") {
		s.Reads = c.Bool("reads")
	}
	return err
}

func printAuditSettings(env *cmdutil.Env, c *cli.Context, s client.AuditSettings) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(struct {
			MaxAge   string `json:"max_age"`
			MaxBytes uint64 `json:"max_bytes"`
			Reads    bool   `json:"reads"`
		}{s.MaxAge.String(), s.MaxBytes, s.Reads})
	}
	reads := "not noted"
	if s.Reads {
		reads = "noted"
	}
	return cmdutil.WriteFields(env.Stdout, "kept for", cmdutil.FormatAge(s.MaxAge), "at most", fmt.Sprintf("%d MiB", s.MaxBytes>>20), "reads", reads)
}
