// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/auth"
)

const flagEverywhere = "everywhere"

func everywhereFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagEverywhere, Usage: "apply to all agents in all namespaces; implied by the admin role"}
}

// ruleFromArgs returns the access rule that the command line describes.
func ruleFromArgs(c *cli.Context, role, prefix string) (client.AccessRule, error) {
	rule := client.AccessRule{Identity: c.Args().First(), Role: role, Namespace: c.String(cmdutil.FlagNamespace), Prefix: prefix}
	if c.Bool(flagEverywhere) || role == "admin" {
		if prefix != "" {
			return rule, cmdutil.UsageErrorf("prefix %q is not allowed, because this role applies to the whole cluster; omit the prefix, or choose a role for one namespace", prefix)
		}
		rule.Namespace = ""
	}
	return rule, nil
}

// AccessGrantCommand returns the "hawser access grant" command.
func AccessGrantCommand() *cli.Command {
	return &cli.Command{
		Name: "grant", Usage: "grant a role to an identity", ArgsUsage: "IDENTITY ROLE [PREFIX]",
		Description: `PREFIX matches whole segments of agent names: crew matches crew and crew/a, but
not crew2. Without PREFIX the role applies to all agents of the namespace. Each role
includes the roles above it:

   read     read states, histories, messages and events
   write    act as an agent: save, claim, run effects, send messages, vote
   operate  manage other users' agents: retention, rollback to cuts, archives
   admin    manage nodes, tokens and roles; applies to the whole cluster

Examples:
   hawser access grant ci-runner write crew
   hawser access grant dashboard read --everywhere
   hawser access grant alice admin`,
		Flags: []cli.Flag{everywhereFlag()},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			rule, err := ruleFromArgs(c, c.Args().Get(1), c.Args().Get(2))
			if err != nil {
				return err
			}
			return conn.Access().Grant(ctx, rule)
		}),
	}
}

// AccessRevokeCommand returns the "hawser access revoke" command.
func AccessRevokeCommand() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke a role from an identity", ArgsUsage: "IDENTITY [PREFIX]",
		Description: `Specify the same agents as in "hawser access grant". The identity keeps its
roles for other prefixes.

Examples:
   hawser access revoke ci-runner crew
   hawser access revoke alice --everywhere`,
		Flags: []cli.Flag{everywhereFlag()},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			rule, err := ruleFromArgs(c, "", c.Args().Get(1))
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

func formatScope(r client.AccessRule) string {
	if r.Namespace == "" {
		return "(the whole cluster)"
	}
	return r.Namespace + "/" + r.Prefix
}

// AccessListCommand returns the "hawser access list" command.
func AccessListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list identities and their roles", ArgsUsage: "[IDENTITY]",
		Description: `With --agent, lists the identities that have access to that agent. Every listed
identity can read the agent. Its role determines what else it can do.

Examples:
   hawser access list
   hawser access list ci-runner
   hawser access list --agent crew/a`,
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagAgent, Usage: "list only identities with a role for this `AGENT`"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			state, err := conn.Access().Show(ctx, c.Args().First())
			if err != nil {
				return err
			}
			if agent := c.String(cmdutil.FlagAgent); agent != "" {
				if state.Rules, err = rulesFor(state.Rules, c.String(cmdutil.FlagNamespace), agent); err != nil {
					return err
				}
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(struct {
					Enforced bool                  `json:"enforced"`
					Rules    []jsonview.AccessRule `json:"rules"`
				}{state.Enforced, jsonview.All(state.Rules, jsonview.OfAccessRule)})
			}
			t := cmdutil.NewTable("IDENTITY", "ROLE", "AGENTS")
			for _, rule := range state.Rules {
				t.Add(rule.Identity, rule.Role, formatScope(rule))
			}
			if err := t.Write(env.Stdout); err != nil {
				return err
			}
			if !state.Enforced {
				cmdutil.Notef(env.Stderr, "access control is disabled, so all calls are allowed; run \"hawser access enable\" to enable it\n")
			}
			return nil
		}),
	}
}

// AccessExplainCommand returns the "hawser access explain" command.
func AccessExplainCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "explain", Usage: "check whether an action is allowed, and by which rule", ArgsUsage: "ACTION [AGENT]",
		Description: `ACTION is a call to a node, such as save, restore, rollback-to or export.
docs/reference/roles.md lists all calls with the role that each needs. The exit code is 1
if the call is not allowed.

Examples:
   hawser access explain --as ci-runner save crew/a
   hawser access explain restore crew/a`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "as", Usage: "check for this `IDENTITY`; the default is the caller"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			action, agent := c.Args().First(), c.Args().Get(1)
			x, err := conn.Access().Explain(ctx, c.String("as"), action, agent)
			if err != nil {
				return err
			}
			if err := printExplanation(env, c, x); err != nil {
				return err
			}
			if !x.Allowed {
				return &cmdutil.ExitError{Code: cmdutil.ExitFailure}
			}
			return nil
		}),
	}
}

// grantAdvice returns a hint with the command that grants the missing role in x. It returns "" if
// the caller has no identity, or if the missing role is admin or unknown.
func grantAdvice(x client.AccessExplanation, namespace, agent string) string {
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

func printExplanation(env *cmdutil.Env, c *cli.Context, x client.AccessExplanation) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(cmdutil.NewExplanationView(x))
	}
	who := cmp.Or(x.Identity, "an anonymous caller")
	var answer string
	switch {
	case x.Rule != nil:
		answer = fmt.Sprintf("yes: %s has the role %s for %s", who, x.Rule.Role, formatScope(*x.Rule))
	case x.Allowed:
		answer = "yes: no role is required"
	case x.WholeCluster:
		answer = fmt.Sprintf("no: %s lacks the role %s for the whole cluster", who, x.Needed)
	default:
		answer = fmt.Sprintf("no: %s lacks the role %s for this target", who, x.Needed)
	}
	if !x.Allowed {
		answer += grantAdvice(x, c.String(cmdutil.FlagNamespace), c.Args().Get(1))
	}
	if err := env.Printf("%s\n", cmdutil.Escape(answer)); err != nil {
		return err
	}
	if !x.Enforced {
		cmdutil.Notef(env.Stderr, "access control is disabled, so all calls are currently allowed\n")
	}
	return nil
}

// AccessDisableCommand returns the "hawser access disable" command.
func AccessDisableCommand() *cli.Command {
	return &cli.Command{
		Name: "disable", Usage: "disable access control, and allow all calls",
		Description: `Tokens and roles are kept, and apply again after "hawser access enable".

Example:
   hawser access disable`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			return conn.Access().Enforce(ctx, false)
		}),
	}
}

// AccessEnableCommand returns the "hawser access enable" command.
func AccessEnableCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "enable", Usage: "enable access control, so that every caller needs a role",
		Description: `Creates a token for the first administrator and asks you to enter it. Access
control starts only after that token has been used, so you cannot lock yourself out. If
you run the command with an administrator's token, it does not ask.

--dry-run changes nothing, and lists the clients seen in the last hour that would be
locked out. Give these clients tokens ("hawser token create") and roles first.

Examples:
   hawser access enable --dry-run
   hawser access enable
   hawser access enable --save-token admin-token`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "only list the clients that would be locked out"},
			&cli.StringFlag{Name: cmdutil.FlagAdminName, Value: "admin", Usage: "`IDENTITY` of the first administrator"},
			cmdutil.SaveTokenFlag(),
		},
		Action: func(c *cli.Context) error {
			return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error {
				if c.Bool("dry-run") {
					return printLockedOut(env, c, conn, call)
				}
				return enable(env, c, conn, call)
			})
		},
	}
}

func enable(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	if hasCredentials(c) {
		err := call(func(ctx context.Context) error { return conn.Access().Enforce(ctx, true) })
		if err == nil || !errors.Is(err, hawser.ErrUnauthenticated) && !errors.Is(err, hawser.ErrPermissionDenied) {
			return enabled(env, err)
		}
	}
	var secret string
	var token client.AccessToken
	if err := call(func(ctx context.Context) (err error) {
		secret, token, err = conn.Access().CreateAdminToken(ctx, c.String(cmdutil.FlagAdminName), 0)
		return err
	}); err != nil {
		return err
	}
	used, err := deliverToken(env, c, secret)
	if err == nil {
		err = enforceWithToken(c, used)
	}
	if err != nil {
		undo := call(func(ctx context.Context) error { return conn.Access().RevokeToken(ctx, token.ID) })
		return errors.Join(fmt.Errorf("access control was not enabled, and the new token was revoked: %w", err), undo)
	}
	return enabled(env, nil)
}

// hasCredentials reports whether the command has a token or a client certificate.
func hasCredentials(c *cli.Context) bool {
	credentials, err := cmdutil.ReadCredentials(c)
	return err == nil && credentials != (cmdutil.Credentials{}) || c.String(cmdutil.FlagClientCert) != ""
}

func enabled(env *cmdutil.Env, err error) error {
	if err == nil {
		cmdutil.Notef(env.Stderr, "access control is on\n")
	}
	return err
}

// deliverToken hands a new token to the user, and returns the user's copy of it. With --save-token,
// deliverToken writes the token to that file and reads the file back. Otherwise it prints the token
// to stdout and asks the user to type it.
func deliverToken(env *cmdutil.Env, c *cli.Context, secret string) (used string, err error) {
	if path := c.String(cmdutil.FlagSaveToken); path != "" {
		if err := cmdutil.WriteSecret(path, secret+"\n"); err != nil {
			return "", err
		}
		text, err := os.ReadFile(path)
		return strings.TrimSpace(string(text)), err
	}
	if _, err := fmt.Fprintln(env.Stdout, secret); err != nil {
		return "", fmt.Errorf("write the token: %w", err)
	}
	cmdutil.Notef(env.Stderr, "This is the token of the administrator %s. It cannot be shown again, so store it safely.\n"+
		"Paste your stored copy to enable access control: ", cmdutil.Escape(c.String(cmdutil.FlagAdminName)))
	line, err := bufio.NewReader(io.LimitReader(env.Stdin, 1<<10)).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	if line = strings.TrimSpace(line); line == "" {
		return "", errors.Join(errors.New("no token was entered"), err)
	}
	return line, nil
}

// enforceWithToken enables access control with a call that is authenticated by token.
func enforceWithToken(c *cli.Context, token string) error {
	conn, err := cmdutil.Dial(c, cmdutil.Endpoints(c), func(cfg *client.Config) { cfg.Token = token })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	return conn.Access().Enforce(ctx, true)
}

func printLockedOut(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	var found []client.Stranger
	var silent []string
	if err := call(func(ctx context.Context) (err error) {
		found, silent, err = conn.Access().Strangers(ctx)
		return err
	}); err != nil {
		return err
	}
	if len(silent) > 0 {
		cmdutil.Notef(env.Stderr, "the list omits clients that called only these nodes, which did not respond: %s\n", cmdutil.Escape(strings.Join(silent, ", ")))
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(jsonview.All(found, jsonview.OfStranger))
	}
	if len(found) == 0 {
		cmdutil.Notef(env.Stderr, "no client seen in the last hour would be locked out\n")
		return nil
	}
	t := cmdutil.NewTable("ADDRESS", "INSTANCE", "IDENTITY", "LACKS", "FOR", "LAST SEEN")
	for _, x := range found {
		t.Add(x.Address, cmp.Or(x.Instance, "-"), cmp.Or(x.Identity, "(none)"), x.Needed, x.Action, cmdutil.FormatTime(x.At))
	}
	return t.Write(env.Stdout)
}
