// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"iter"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// nameKind describes the names that a command accepts.
type nameKind struct {
	// flag holds the name. If it is empty, the first argument does.
	flag string
	// isList is set if the command prints an empty list for an unknown name, instead of failing.
	isList bool
	// exists reports whether the client's namespace has a record with the name.
	exists func(ctx context.Context, conn *client.Client, name string) (bool, error)
}

var (
	agentName   = nameKind{exists: agentExists}
	versionName = nameKind{exists: versionedAgentExists}
	prefixName  = nameKind{exists: prefixExists, isList: true}
)

// fullNameCommands lists the live commands that accept NAMESPACE/NAME, as other commands print it. It omits
// the commands that create or remove the named record, for which a missing name must keep its meaning.
var fullNameCommands = map[string]nameKind{
	"state restore": versionName, "state show": versionName, "state impact": versionName, "agent fork": versionName,
	"state versions": agentName, "state diff": agentName, "state rollback": agentName, "state pin": agentName,
	"agent show": agentName, "agent events": agentName,
	"agent list": prefixName, "agent claims": prefixName, "agent health": prefixName, "agent anomalies": prefixName,
	"agent waiting": prefixName, "state verify": prefixName, "retention show": prefixName,
	"message list": {exists: recipientExists, isList: true},
	"effect list":  {exists: journalExists, isList: true},
	"effect show":  {exists: journalExists},
	"txn list":     {exists: participantExists, isList: true, flag: cmdutil.FlagAgent},
	"txn show":     {exists: txnExists},
	"cut show":     {exists: cutExists},
}

// acceptFullNames wraps the actions of fullNameCommands. The argument above is the path of the parent command.
func acceptFullNames(commands []*cli.Command, above string) {
	for _, command := range commands {
		path := strings.TrimSpace(above + " " + command.Name)
		acceptFullNames(command.Subcommands, path)
		if kind, ok := fullNameCommands[path]; ok {
			action := command.Action
			command.Action = func(c *cli.Context) error { return kind.run(c, action) }
		}
	}
}

// run calls action without the namespace at the start of the name, if only the short name exists. It never
// changes the namespace, because a script that finds no agent crew/a must not get agent a of namespace crew.
func (k nameKind) run(c *cli.Context, action cli.ActionFunc) error {
	name := c.Args().First()
	if k.flag != "" {
		name = c.String(k.flag)
	}
	namespace, short, _ := strings.Cut(name, "/")
	if short == "" || c.Bool(cmdutil.FlagAllNamespaces) {
		return action(c)
	}
	if namespace != c.String(cmdutil.FlagNamespace) {
		err := action(c)
		if errors.Is(err, hawser.ErrNotFound) || (err == nil && k.isList) {
			k.suggestNamespace(c, namespace, name)
		}
		return err
	}
	isFull, err := k.isFullName(c, name, short)
	if err != nil {
		return err
	}
	if isFull {
		if c, err = k.withName(c, short); err != nil {
			return err
		}
	}
	return action(c)
}

// isFullName reports whether short exists, and name does not. A name that is invalid or forbidden counts as
// missing, and the command itself reports that error.
func (k nameKind) isFullName(c *cli.Context, name, short string) (isFull bool, err error) {
	err = cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
		exists := func(name string) (bool, error) {
			ok, err := k.exists(ctx, conn, name)
			if errors.Is(err, hawser.ErrInvalid) || errors.Is(err, hawser.ErrPermissionDenied) {
				return false, nil
			}
			return ok, err
		}
		isLiteral, err := exists(name)
		if isLiteral || err != nil {
			return err
		}
		isFull, err = exists(short)
		return err
	})
	return isFull, err
}

// withName returns a context whose command line has another name.
func (k nameKind) withName(c *cli.Context, name string) (*cli.Context, error) {
	if k.flag != "" {
		return c, c.Set(k.flag, name)
	}
	arguments := flag.NewFlagSet(c.Command.Name, flag.ContinueOnError)
	renamed := cli.NewContext(c.App, arguments, c) // inherits the flags
	renamed.Command = c.Command
	return renamed, arguments.Parse(append([]string{"--", name}, c.Args().Tail()...))
}

// maxSuggestedNamespaces limits the namespaces that suggestNamespace reads.
const maxSuggestedNamespaces = 1000

// suggestNamespace prints a hint if name does not exist, and begins with a namespace that the user can read.
func (k nameKind) suggestNamespace(c *cli.Context, namespace, name string) {
	_ = cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error { // the hint is optional
		all, err := cmdutil.Collect(conn.Namespaces(ctx, client.Limit(maxSuggestedNamespaces)))
		if !slices.Contains(all, namespace) {
			return err
		}
		if ok, err := k.exists(ctx, conn, name); ok || err != nil {
			return err
		}
		cmdutil.Notef(c.App.ErrWriter, "hawser: %q begins with the name of another namespace; to use that namespace, add --%s %s\n",
			name, cmdutil.FlagNamespace, namespace)
		return nil
	})
}

func agentExists(ctx context.Context, conn *client.Client, name string) (bool, error) {
	return cmdutil.Exists(conn.Agent(name).Show(ctx))
}

func versionedAgentExists(ctx context.Context, conn *client.Client, text string) (bool, error) {
	if name, number := cmdutil.CutVersion(text); number != 0 {
		if ok, err := agentExists(ctx, conn, name); ok || err != nil {
			return ok, err
		}
	}
	return agentExists(ctx, conn, text)
}

func prefixExists(ctx context.Context, conn *client.Client, prefix string) (bool, error) {
	return cmdutil.HasItem(conn.Agents(ctx, strings.TrimSuffix(prefix, "/"), client.Limit(1)))
}

func recipientExists(ctx context.Context, conn *client.Client, name string) (bool, error) {
	return agentOrItemExists(ctx, conn, name, conn.Agent(name).Messages(ctx, client.Limit(1)))
}

func journalExists(ctx context.Context, conn *client.Client, name string) (bool, error) {
	return agentOrItemExists(ctx, conn, name, conn.Agent(name).Effects(ctx, client.Limit(1)))
}

func participantExists(ctx context.Context, conn *client.Client, name string) (bool, error) {
	return agentOrItemExists(ctx, conn, name, conn.TxnLog(ctx, client.TxnFilter{Agent: name}, client.Limit(1)))
}

// agentOrItemExists also finds an agent that has items, such as messages, but has never saved.
func agentOrItemExists[T any](ctx context.Context, conn *client.Client, name string, items iter.Seq2[T, error]) (bool, error) {
	if ok, err := agentExists(ctx, conn, name); ok || err != nil {
		return ok, err
	}
	ok, err := cmdutil.HasItem(items)
	if errors.Is(err, hawser.ErrNotFound) {
		return false, nil
	}
	return ok, err
}

func txnExists(ctx context.Context, conn *client.Client, id string) (bool, error) {
	return cmdutil.Exists(conn.Txn(ctx, id))
}

func cutExists(ctx context.Context, conn *client.Client, name string) (bool, error) {
	return cmdutil.Exists(conn.ShowCut(ctx, name))
}
