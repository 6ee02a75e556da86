// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

const flagEverywhere = "everywhere"

func everywhereFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagEverywhere, Usage: "for all agents of all namespaces; the role admin always covers them"}
}

// accessRuleOf returns the access rule that the command line describes.
func accessRuleOf(c *cli.Context, role, prefix string) (client.AccessRule, error) {
	rule := client.AccessRule{Identity: c.Args().First(), Role: role, Namespace: c.String(flagNamespace), Prefix: prefix}
	if c.Bool(flagEverywhere) || role == "admin" {
		if prefix != "" {
			return rule, usageErrorf("%q is a prefix, but this role applies to the whole cluster: leave out the prefix, or choose a role for one namespace", prefix)
		}
		rule.Namespace = ""
	}
	return rule, nil
}

func (p *program) accessGrant() *cli.Command {
	return &cli.Command{
		Name: "grant", Usage: "give an identity a role for some agents", ArgsUsage: "IDENTITY ROLE [PREFIX]",
		Description: `PREFIX matches whole segments of agent names: crew matches crew and crew/a, but
not crew2. Without PREFIX the role applies to all agents of the namespace. Each role
includes the roles above it:

   read     states, histories, messages, events
   write    what agents do: save, claim, effects, messages, votes
   operate  look after agents of others: retention, rollback to cuts, archives
   admin    nodes, tokens and roles; for the whole cluster

Examples:
   hawser access grant ci-runner write crew
   hawser access grant dashboard read --everywhere
   hawser access grant alice admin`,
		Flags: []cli.Flag{everywhereFlag()},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			rule, err := accessRuleOf(c, c.Args().Get(1), c.Args().Get(2))
			if err != nil {
				return err
			}
			return conn.Access().Grant(ctx, rule)
		}),
	}
}

func (p *program) accessRevoke() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "take away the role that an identity has for some agents", ArgsUsage: "IDENTITY [PREFIX]",
		Description: `Name the same agents as in "hawser access grant". The identity keeps its roles
for other prefixes.

Examples:
   hawser access revoke ci-runner crew
   hawser access revoke alice --everywhere`,
		Flags: []cli.Flag{everywhereFlag()},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			rule, err := accessRuleOf(c, "", c.Args().Get(1))
			if err != nil {
				return err
			}
			return conn.Access().Revoke(ctx, rule)
		}),
	}
}

// rulesFor returns the rules that cover the given agent.
func rulesFor(rules []client.AccessRule, namespace, agent string) ([]client.AccessRule, error) {
	id, err := hawser.NewAgentID(namespace, agent)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rules, func(r client.AccessRule) bool {
		return !auth.Rule{Namespace: r.Namespace, Prefix: r.Prefix}.Covers(id.Namespace, id.Name)
	}), nil
}

func placeText(r client.AccessRule) string {
	if r.Namespace == "" {
		return "(the whole cluster)"
	}
	return r.Namespace + "/" + r.Prefix
}

func (p *program) accessList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list who may do what", ArgsUsage: "[IDENTITY]",
		Description: `With --agent the command lists who may read or change that agent. Every listed
identity may read the agent, and its role says what else it may do.

Examples:
   hawser access list
   hawser access list ci-runner
   hawser access list --agent crew/a`,
		Flags: []cli.Flag{&cli.StringFlag{Name: flagAgent, Usage: "list only identities with a role for this `AGENT`"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			state, err := conn.Access().Show(ctx, c.Args().First())
			if err != nil {
				return err
			}
			if agent := c.String(flagAgent); agent != "" {
				if state.Rules, err = rulesFor(state.Rules, c.String(flagNamespace), agent); err != nil {
					return err
				}
			}
			if wantsJSON(c) {
				return p.writeJSON(struct {
					Enforced bool                  `json:"enforced"`
					Rules    []jsonview.AccessRule `json:"rules"`
				}{state.Enforced, jsonview.All(state.Rules, jsonview.OfAccessRule)})
			}
			t := newTable("IDENTITY", "ROLE", "AGENTS")
			for _, rule := range state.Rules {
				t.add(rule.Identity, rule.Role, placeText(rule))
			}
			if err := t.write(p.stdout); err != nil {
				return err
			}
			if !state.Enforced {
				say(p.stderr, "access control is off: everybody may do everything; \"hawser access enable\" switches it on\n")
			}
			return nil
		}),
	}
}

func (p *program) accessExplain() *cli.Command {
	return &cli.Command{
		Name: "explain", Usage: "say whether somebody may do something, and by which rule", ArgsUsage: "ACTION [AGENT]",
		Description: `ACTION is a call to a node, such as save, restore, rollback-to or export.
docs/access.md lists all calls with the role that each needs. The exit code is 1 if the
call is not allowed.

Examples:
   hawser access explain --as ci-runner save crew/a
   hawser access explain restore crew/a`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "as", Usage: "ask about this `IDENTITY`; the default is the caller"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			action, agent := c.Args().First(), c.Args().Get(1)
			x, err := conn.Access().Explain(ctx, c.String("as"), action, agent)
			if err != nil {
				return err
			}
			if err := p.printExplanation(c, x); err != nil {
				return err
			}
			if !x.Allowed {
				return &exitError{codeError}
			}
			return nil
		}),
	}
}

// lacksWhole returns advice on how to get read access to the whole cluster. It returns "" if the
// caller has that access, or if the check fails.
func lacksWhole(ctx context.Context, conn *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	may, err := conn.Access().Explain(ctx, "", "impact", "")
	if err == nil && (!may.Enforced || may.Allowed) || err != nil && !errors.Is(err, hawser.ErrUnauthenticated) {
		return ""
	}
	if err != nil {
		return "it takes a token, and the role read for the whole cluster"
	}
	return "it takes the role read for the whole cluster: " + auth.Rule{Identity: may.Identity, Role: auth.Read}.Grant()
}

// grantFor returns a suggested command with which an administrator can grant the role that x
// reports as missing, or "" if there is no such command.
func grantFor(x client.AccessExplanation, namespace, agent string) string {
	role, err := auth.ParseRole(x.Needed)
	if err != nil || role == auth.Admin || x.Identity == "" {
		return ""
	}
	rule := auth.Rule{Identity: x.Identity, Role: role}
	if !x.WholeCluster {
		rule.Namespace, rule.Prefix = namespace, agent
	}
	return "; an administrator can grant it: " + rule.Grant()
}

func (p *program) printExplanation(c *cli.Context, x client.AccessExplanation) error {
	if wantsJSON(c) {
		return p.writeJSON(viewExplanation(x))
	}
	who := cmp.Or(x.Identity, "somebody without an identity")
	var answer string
	switch {
	case x.Rule != nil:
		answer = fmt.Sprintf("yes: %s has the role %s for %s", who, x.Rule.Role, placeText(*x.Rule))
	case x.Allowed:
		answer = "yes: everybody may"
	case x.WholeCluster:
		answer = fmt.Sprintf("no: %s lacks the role %s for the whole cluster", who, x.Needed)
	default:
		answer = fmt.Sprintf("no: %s lacks the role %s there", who, x.Needed)
	}
	if !x.Allowed {
		answer += grantFor(x, c.String(flagNamespace), c.Args().Get(1))
	}
	if err := p.printf("%s\n", escape(answer)); err != nil {
		return err
	}
	if !x.Enforced {
		say(p.stderr, "access control is off: until it is on, everybody may do everything\n")
	}
	return nil
}

func (p *program) accessDisable() *cli.Command {
	return &cli.Command{
		Name: "disable", Usage: "let everybody do everything again",
		Description: `Tokens and roles stay as they are, for the next "hawser access enable".

Example:
   hawser access disable`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			return conn.Access().Enforce(ctx, false)
		}),
	}
}
