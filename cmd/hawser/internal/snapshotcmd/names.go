// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/snapshot"
)

// reading is one meaning of an argument that names an agent, a prefix, a transaction or a cut.
type reading struct {
	namespace, name string
	// version is 0 unless the command line selects a version.
	version uint64
}

func (r reading) agent() hawser.AgentID { return hawser.AgentID{Namespace: r.namespace, Name: r.name} }

func (r reading) prefix() archiveview.Selection {
	return archiveview.Selection{Namespace: r.namespace, Prefix: r.name}
}

// withFullNames returns the literal readings, followed by those in which the name begins with a namespace,
// as "snapshot inspect" prints it. If --namespace is set, only that namespace counts.
func withFullNames(c *cli.Context, literal ...reading) []reading {
	readings := slices.Clone(literal)
	for _, r := range literal {
		namespace, name, found := strings.Cut(r.name, "/")
		isAllowed := namespace == r.namespace || !c.IsSet(cmdutil.FlagNamespace)
		if found && isAllowed && hawser.CheckNamespace(namespace) == nil {
			readings = append(readings, reading{namespace, name, r.version})
		}
	}
	return readings
}

// agentReadings returns the meanings of an agent's name, in order of precedence: a name, a name with
// @VERSION if acceptsVersion is set, and both after a namespace.
func agentReadings(c *cli.Context, text string, acceptsVersion bool) ([]reading, error) {
	literal := []reading{{cmp.Or(c.String(cmdutil.FlagNamespace), hawser.DefaultNamespace), text, c.Uint64(cmdutil.FlagVersion)}}
	if name, number := cmdutil.CutVersion(text); number != 0 && acceptsVersion && !c.IsSet(cmdutil.FlagVersion) {
		literal = append(literal, reading{literal[0].namespace, name, number})
	}
	return validReadings(withFullNames(c, literal...), func(r reading) (string, error) {
		id, err := hawser.NewAgentID(r.namespace, r.name)
		return id.Name, err
	})
}

// prefixReadings returns the meanings of a prefix, in order of precedence. Without a prefix and --namespace,
// the only reading is zero, which selects all namespaces.
func prefixReadings(c *cli.Context, text string) ([]reading, error) {
	if text == "" && !c.IsSet(cmdutil.FlagNamespace) {
		return []reading{{}}, nil
	}
	return validReadings(withFullNames(c, reading{namespace: c.String(cmdutil.FlagNamespace), name: text}), func(r reading) (string, error) {
		prefix, err := hawser.NewPrefix(r.name)
		return prefix, cmp.Or(hawser.CheckNamespace(r.namespace), err)
	})
}

// validReadings normalizes the names, and drops the invalid ones. For example, a long name can exceed the
// limit only with its namespace. If no reading remains, it returns the first error.
func validReadings(readings []reading, normalize func(reading) (string, error)) (valid []reading, first error) {
	for _, r := range readings {
		name, err := normalize(r)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		valid = append(valid, reading{r.namespace, name, r.version})
	}
	if len(valid) == 0 {
		return nil, first
	}
	return valid, nil
}

// matcher reports whether an archive has a record for a reading.
type matcher func(*snapshot.Archive, reading) (bool, error)

// hasHistory matches the name of a live or deleted agent.
func hasHistory(a *snapshot.Archive, r reading) (bool, error) {
	return cmdutil.Exists(a.Agent(r.agent()))
}

// hasHistoryBelow matches a prefix of a live or deleted agent.
func hasHistoryBelow(a *snapshot.Archive, r reading) (bool, error) {
	return cmdutil.HasItem(a.Agents(r.namespace, r.name))
}

// orWork extends has to the agents that have only messages, effects or transactions.
func orWork(ctx context.Context, has matcher, selects func(reading, hawser.AgentID) bool) matcher {
	return func(a *snapshot.Archive, r reading) (bool, error) {
		if ok, err := has(a, r); ok || err != nil {
			return ok, err
		}
		return archiveview.Of(a).HasWork(ctx, func(id hawser.AgentID) bool { return selects(r, id) })
	}
}

func isAgent(r reading, id hawser.AgentID) bool { return r.agent() == id }
func isBelow(r reading, id hawser.AgentID) bool { return r.prefix().Contains(id) }

// resolve returns the first reading that has matches. If there is none, it returns the first reading and
// false. It reports a change of the namespace, and a name that is also another agent's full name.
func resolve(env *cmdutil.Env, a *snapshot.Archive, readings []reading, has matcher) (reading, bool, error) {
	for i, r := range readings {
		ok, err := has(a, r)
		if err != nil {
			return r, false, err
		}
		if !ok {
			continue
		}
		if r.namespace != readings[0].namespace {
			cmdutil.Notef(env.Stderr, "hawser: using namespace %s\n", r.namespace)
		}
		for _, other := range readings[i+1:] {
			if ok, _ := hasHistory(a, other); ok && other.version == r.version { // damage elsewhere must not fail the command
				cmdutil.Notef(env.Stderr, "hawser: the name is ambiguous: using %q of namespace %s; for the other agent, specify %q with --%s %s\n",
					r.name, r.namespace, other.name, cmdutil.FlagNamespace, other.namespace)
			}
		}
		return r, true, nil
	}
	return readings[0], false, nil
}

// restoredFullName returns the flag of a partial restore whose value begins with the restore's namespace,
// and the rest of that value. Both are empty if there is no such flag.
func restoredFullName(c *cli.Context) (flag, short string) {
	for _, flag := range []string{cmdutil.FlagAgent, cmdutil.FlagPrefix} {
		if short, ok := strings.CutPrefix(c.String(flag), c.String(cmdutil.FlagNamespace)+"/"); ok && short != "" {
			return flag, short
		}
	}
	return "", ""
}

// shortenRestoredName removes the namespace from --agent or --prefix, and then also from --as, if only the
// short name is in the archive. A restore never changes its namespace.
func shortenRestoredName(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive) error {
	flag, short := restoredFullName(c)
	if flag == "" {
		return nil
	}
	readings, err := prefixReadings(c, c.String(flag))
	if err != nil {
		return err
	}
	found, _, err := resolve(env, a, readings, hasHistoryBelow)
	if err != nil || found == readings[0] {
		return err
	}
	if target, ok := strings.CutPrefix(c.String(flagAs), found.namespace+"/"); ok && target != "" {
		if err := c.Set(flagAs, target); err != nil {
			return err
		}
	}
	return c.Set(flag, short)
}
