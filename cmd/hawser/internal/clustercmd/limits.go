// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagIdentity = "identity"

func identityFlag() cli.Flag {
	return &cli.StringFlag{Name: flagIdentity, Usage: "apply to the identity `NAME` instead of the namespace"}
}

// LimitsShowCommand returns the "hawser limits show" command.
func LimitsShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "list the limits of namespaces and identities",
		Description: "Also shows the usage of each namespace that has a storage limit.\n\nExample:\n   hawser limits show",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			limited, err := conn.Cluster().Limits(ctx)
			if err != nil {
				return err
			}
			return printLimits(env, c, limited)
		}),
	}
}

// LimitsSetCommand returns the "hawser limits set" command.
func LimitsSetCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set limits for a namespace or an identity",
		Description: `Changes only the limits that you specify. The value 0 removes a limit. Existing
data above a new limit is kept, but the cluster refuses more. Each node counts requests,
traffic and streams separately. --saves applies to each agent across the whole cluster.
Clients retry a refused save, so an agent in a loop slows down without affecting other
agents.

Examples:
   hawser limits set --namespace research --versions 100000 --bytes 10GiB
   hawser limits set --namespace research --requests 500
   hawser limits set --namespace research --saves 20
   hawser limits set --identity ci-runner --requests 50 --traffic 5MiB`,
		Flags: []cli.Flag{
			identityFlag(),
			&cli.StringFlag{Name: "bytes", Usage: "limit stored versions to `SIZE`, such as 10GiB"},
			&cli.Uint64Flag{Name: "agents", Usage: "allow `N` agents"},
			&cli.Uint64Flag{Name: "versions", Usage: "allow `N` versions in total"},
			&cli.Uint64Flag{Name: "requests", Usage: "allow `N` calls per second"},
			&cli.StringFlag{Name: "traffic", Usage: "allow `SIZE` of traffic per second, such as 5MiB"},
			&cli.Uint64Flag{Name: "streams", Usage: "allow `N` open streams, such as watches"},
			&cli.Uint64Flag{Name: "saves", Usage: "allow each agent `N` saves per second"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := checkIdentity(c); err != nil {
				return err
			}
			change, err := limitChange(c)
			if err != nil {
				return err
			}
			limited, err := conn.Cluster().Limits(ctx)
			if err != nil {
				return err
			}
			limits := hawser.Limits{}
			for _, l := range limited {
				if l.Identity == c.String(flagIdentity) && (l.Identity != "" || l.Namespace == c.String(cmdutil.FlagNamespace)) {
					limits = l.Limits
				}
			}
			change(&limits)
			return setLimits(ctx, c, conn, limits)
		}),
	}
}

// LimitsRemoveCommand returns the "hawser limits remove" command.
func LimitsRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove all limits of a namespace or an identity",
		Description: "Example:\n   hawser limits remove --namespace research",
		Flags:       []cli.Flag{identityFlag()},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := checkIdentity(c); err != nil {
				return err
			}
			return setLimits(ctx, c, conn, hawser.Limits{})
		}),
	}
}

// checkIdentity rejects an empty --identity, which may come from an unset shell variable. Otherwise
// the command would change the limits of the namespace instead of those of an identity.
func checkIdentity(c *cli.Context) error {
	if c.IsSet(flagIdentity) && c.String(flagIdentity) == "" {
		return cmdutil.UsageErrorf("--%s is empty; specify an identity, or omit the flag to change the namespace's limits", flagIdentity)
	}
	return nil
}

func setLimits(ctx context.Context, c *cli.Context, conn *client.Client, limits hawser.Limits) error {
	if identity := c.String(flagIdentity); identity != "" {
		return conn.Cluster().LimitIdentity(ctx, identity, limits)
	}
	return conn.Cluster().LimitNamespace(ctx, c.String(cmdutil.FlagNamespace), limits)
}

// limitChange returns a function that applies the limits in the flags.
func limitChange(c *cli.Context) (func(*hawser.Limits), error) {
	var changes []func(*hawser.Limits)
	for name, field := range map[string]func(*hawser.Limits) *uint64{
		"bytes": func(l *hawser.Limits) *uint64 { return &l.Bytes }, "agents": func(l *hawser.Limits) *uint64 { return &l.Agents },
		"versions": func(l *hawser.Limits) *uint64 { return &l.Versions }, "requests": func(l *hawser.Limits) *uint64 { return &l.Requests },
		"traffic": func(l *hawser.Limits) *uint64 { return &l.Traffic }, "streams": func(l *hawser.Limits) *uint64 { return &l.Streams },
		"saves": func(l *hawser.Limits) *uint64 { return &l.Saves },
	} {
		if !c.IsSet(name) {
			continue
		}
		n := c.Uint64(name)
		if name == "bytes" || name == "traffic" {
			var err error
			if n, err = cmdutil.ParseSize(name, c.String(name)); err != nil {
				return nil, err
			}
		}
		changes = append(changes, func(l *hawser.Limits) { *field(l) = n })
	}
	if len(changes) == 0 {
		return nil, cmdutil.UsageErrorf("specify at least one limit, such as --versions 1000; \"hawser limits remove\" removes all limits")
	}
	return func(l *hawser.Limits) {
		for _, change := range changes {
			change(l)
		}
	}, nil
}

func printLimits(env *cmdutil.Env, c *cli.Context, limited []client.Limited) error {
	t := cmdutil.NewTable("NAMESPACE", "IDENTITY", "BYTES", "AGENTS", "VERSIONS", "REQUESTS/S", "BYTES/S", "STREAMS", "SAVES/S PER AGENT")
	for _, l := range limited {
		of := func(used, limit uint64) string {
			switch {
			case limit == 0:
				return ""
			case l.Counting:
				return fmt.Sprintf("(counting) of %d", limit)
			}
			return fmt.Sprintf("%d of %d", used, limit)
		}
		t.Add(l.Namespace, l.Identity, of(l.Used.Bytes, l.Limits.Bytes), of(l.Used.Agents, l.Limits.Agents), of(l.Used.Versions, l.Limits.Versions),
			cmdutil.FormatNonZero(l.Limits.Requests), cmdutil.FormatNonZero(l.Limits.Traffic), cmdutil.FormatNonZero(l.Limits.Streams), cmdutil.FormatNonZero(l.Limits.Saves))
	}
	return env.ResultTable(c, jsonview.All(limited, cmdutil.NewLimitedView), t)
}
