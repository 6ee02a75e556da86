// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// ListCommand returns the "hawser agent list" command.
func ListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the agents of a namespace", ArgsUsage: "[PREFIX]",
		Description: "PREFIX matches whole name segments: \"crew\" lists crew and crew/a, not crewman.\n" +
			"With --tag and without --sort, the newest agent is first, unless its saves set an order.\n\n" +
			"Examples:\n   hawser agent list\n   hawser agent list crew -o json\n   hawser agent list --tag user=anna\n   hawser agent list --sort size --limit 10",
		Flags: []cli.Flag{cmdutil.LimitFlag(), &cli.BoolFlag{Name: cmdutil.FlagAllNamespaces, Usage: "list agents in all namespaces, not only in --namespace"}, &cli.StringFlag{
			Name: flagSort, Value: "name", Usage: "sort by `ORDER`: name (ascending), or size (bytes stored), versions or saved (time), descending",
		}, cmdutil.TagFlag("list only agents that have `TAG`")},
		Action: func(c *cli.Context) error {
			if order := c.String(flagSort); agentOrders[order] == nil && order != "name" {
				return cmdutil.UsageErrorf("--%s %q: must be name, size, versions or saved", flagSort, order)
			}
			table := AgentColumns
			if c.Bool(cmdutil.FlagAllNamespaces) {
				if c.IsSet(cmdutil.FlagNamespace) {
					return cmdutil.UsageErrorf("--%s excludes --%s", cmdutil.FlagAllNamespaces, cmdutil.FlagNamespace)
				}
				table.Row = func(a hawser.Agent) []string {
					row := AgentColumns.Row(a)
					row[0] = a.ID.String()
					return row
				}
			}
			return cmdutil.ListAction(env, findAgents, cmdutil.NewAgentView, table)(c)
		},
	}
}

func findAgents(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Agent, error] {
	prefix := c.Args().First()
	if _, err := hawser.NewPrefix(prefix); err == nil { // select the same agents as "retention set" does for this prefix
		prefix = strings.TrimSuffix(prefix, "/")
	}
	agents := conn.Agents
	if c.Bool(cmdutil.FlagAllNamespaces) {
		agents = conn.AllAgents
	}
	compare, filter := agentOrders[c.String(flagSort)], cmdutil.TagFilter(c)
	if compare == nil && filter != nil && c.IsSet(flagSort) {
		compare = func(a, b hawser.Agent) int {
			return cmp.Or(cmp.Compare(a.ID.Namespace, b.ID.Namespace), cmp.Compare(a.ID.Name, b.ID.Name))
		}
	}
	if compare != nil {
		return sortedHead(limit, agents(ctx, prefix, filter...), compare)
	}
	return agents(ctx, prefix, append(filter, cmdutil.LimitPlusOne(limit))...)
}

const flagSort = "sort"

// agentOrders maps each value of --sort to a comparison function for descending order. There is no
// entry for "name", because the cluster already returns agents sorted by name.
var agentOrders = map[string]func(a, b hawser.Agent) int{
	"size":     func(a, b hawser.Agent) int { return cmp.Compare(b.StoredSize, a.StoredSize) },
	"versions": func(a, b hawser.Agent) int { return cmp.Compare(b.Versions, a.Versions) },
	"saved":    func(a, b hawser.Agent) int { return savedAt(b).Compare(savedAt(a)) },
}

func savedAt(a hawser.Agent) time.Time {
	if a.Version == nil {
		return time.Time{}
	}
	return a.Version.CreatedAt
}

// sortedHead yields the first limit+1 items in the order of compare, or all items if limit is 0. The
// extra item lets the caller detect truncation. Memory use is proportional to limit. The sort is
// stable.
func sortedHead[T any](limit int, items iter.Seq2[T, error], compare func(a, b T) int) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var held []T
		order := func() {
			slices.SortStableFunc(held, compare)
			if limit > 0 && len(held) > limit+1 {
				clear(held[limit+1:])
				held = held[:limit+1]
			}
		}
		for item, err := range items {
			if err != nil {
				yield(item, err)
				return
			}
			if held = append(held, item); limit > 0 && len(held) > 2*limit+1000 {
				order()
			}
		}
		order()
		for _, item := range held {
			if !yield(item, nil) {
				return
			}
		}
	}
}

// AgentColumns are the columns of "hawser agent list".
var AgentColumns = cmdutil.Columns[hawser.Agent]{
	Header: []string{"AGENT", "HEAD", "VERSIONS", "STORED", "CREATED", "SAVED"},
	Row: func(a hawser.Agent) []string {
		return []string{a.ID.Name, cmdutil.FormatUint(a.Head), cmdutil.FormatUint(a.Versions), strconv.FormatInt(a.StoredSize, 10), cmdutil.FormatTime(a.CreatedAt), cmdutil.FormatTime(savedAt(a))}
	},
}

// ShowCommand returns the "hawser agent show" command.
func ShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe an agent", ArgsUsage: "AGENT",
		Description: "Example:\n   hawser agent show researcher-7",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			a, err := conn.Agent(c.Args().First()).Show(ctx)
			if err != nil {
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(cmdutil.NewAgentView(a))
			}
			return PrintAgent(env, a)
		}),
	}
}

// PrintAgent prints one line for each scalar key of the agent's JSON form, followed by details of
// its head.
func PrintAgent(env *cmdutil.Env, a hawser.Agent) error {
	pairs := append([]string{"agent", a.ID.String()}, scalarFields(jsonview.OfAgent(a), "namespace", "agent", "fenced")...)
	if a.Fenced {
		pairs = append(pairs, "fenced", "yes (only the process that owns the agent can write to it)")
	}
	if e := a.LastError; e != nil {
		pairs = append(pairs, "last error", e.Text, "failed at", cmdutil.FormatTimestamp(e.At), "failed in", e.Instance,
			"failing since", cmdutil.FormatTimestamp(e.Since))
	}
	v := a.Version
	if v == nil {
		return cmdutil.WriteFields(env.Stdout, append(pairs, "state", "deleted")...)
	}
	return cmdutil.WriteFields(env.Stdout, append(pairs, "head size", strconv.FormatInt(v.Size, 10), "head sha256", v.SHA256.String(),
		"head saved at", cmdutil.FormatTimestamp(v.CreatedAt), "head instance", v.Instance, "head labels", cmdutil.FormatLabels(v.Labels),
		"tags", cmdutil.FormatTags(v.Tags), "order", cmdutil.FormatNonZero(v.Order))...)
}

// scalarFields returns the JSON keys and values of a struct, as pairs for [cmdutil.WriteFields]. It
// omits the keys in except. For objects, lists and false it returns an empty value, which
// WriteFields does not print.
func scalarFields(of any, except ...string) (pairs []string) {
	for field, value := range reflect.ValueOf(of).Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		text := ""
		switch v := value.Interface().(type) {
		case time.Time:
			text = cmdutil.FormatTimestamp(v)
		case bool:
			if v {
				text = "yes"
			}
		default:
			if value.CanInt() || value.CanUint() || value.CanFloat() || value.Kind() == reflect.String {
				text = fmt.Sprint(v)
			}
		}
		if !slices.Contains(except, key) {
			pairs = append(pairs, strings.ReplaceAll(key, "_", " "), text)
		}
	}
	return pairs
}

// WaitingCommand returns the "hawser agent waiting" command.
func WaitingCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "waiting", Usage: "list items that need a person's action", ArgsUsage: "[PREFIX]",
		Description: `KIND shows which action is needed:
   question      a durable run has asked a question:
                 python -m hawserdb.durable answer ID ANSWER
                 for a LangGraph thread, answer in the console
   message       an agent without an owner has a question whose asker waits:
                 hawser message answer AGENT MESSAGE
   effect        the outcome of an effect is unknown:
                 hawser effect resolve AGENT EFFECT
   transaction   an agent without an owner has not acknowledged a decision:
                 hawser txn resolve TXN AGENT
   quarantine    the agent is quarantined:
                 hawser agent unquarantine AGENT
   crash         the process of a LangGraph thread died during a run:
                 call saver.resume(graph) in your program, or dismiss the run:
                 hawser state rollback AGENT VERSION
                 if WHAT is empty, a step fails, and TEXT has its error:
                 fix the cause, and restart the program if it has ended
   inbox         a served step sends to WHAT, whose inbox is full:
                 get that agent running; the step then continues by itself

A shortened TEXT ends with dots. Read the whole question before you answer it: in the console,
with "hawser message list AGENT -o json", or with "python -m hawserdb.durable list".

PREFIX matches whole name segments: "crew" shows crew and crew/a, not crewman.

Examples:
   hawser agent waiting
   hawser agent waiting crew -o json`,
		Flags:  []cli.Flag{cmdutil.LimitFlag()},
		Action: func(c *cli.Context) error { return listWaiting(env, c) },
	}
}

func listWaiting(env *cmdutil.Env, c *cli.Context) error {
	isShortened := map[hawser.WaitingKind]bool{}
	err := cmdutil.ListAction(env, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Waiting, error] {
		return conn.Waiting(ctx, c.Args().First(), cmdutil.LimitPlusOne(limit), scanProgress(env))
	}, jsonview.OfWaiting, cmdutil.Columns[hawser.Waiting]{
		Header: []string{"KIND", "AGENT", "WHAT", "SINCE", "INSTANCE", "TEXT"},
		Row: func(w hawser.Waiting) []string {
			if strings.HasSuffix(w.Text, "...") || strings.HasSuffix(w.Text, "…") {
				isShortened[w.Kind] = true
			}
			return []string{w.Kind.String(), w.Agent.Name, cmp.Or(w.ID, cmdutil.FormatNonZero(w.Number)), cmdutil.FormatTime(w.Since), w.Instance, w.Text}
		},
	})(c)
	if isShortened[hawser.WaitingMessage] {
		cmdutil.Notef(env.Stderr, "hawser: some messages are shortened; \"hawser message list AGENT -o json\" shows them whole\n")
	}
	if isShortened[hawser.WaitingQuestion] {
		cmdutil.Notef(env.Stderr, "hawser: some questions are shortened; the console shows them whole, and so does \"python -m hawserdb.durable list\" for runs\n")
	}
	return err
}

// scanProgress returns an option that prints the progress of a scan over all agents to stderr every
// two seconds.
func scanProgress(env *cmdutil.Env) client.ListOption {
	notified := time.Now()
	return client.Looked(func(to string) bool {
		if time.Since(notified) >= 2*time.Second {
			notified = time.Now()
			cmdutil.Notef(env.Stderr, "hawser: scanned up to agent %q; specify a PREFIX to scan fewer agents\n", to)
		}
		return true
	})
}
