// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
)

const (
	// changedAtOnce is the number of agents that a command with --prefix changes concurrently.
	changedAtOnce = 32
	// membersShown is the maximum number of agents that a confirmation prompt or a list of skipped
	// agents names.
	membersShown = 10
)

// prefixFlags returns the flags of a command that takes either an agent or --prefix.
func prefixFlags(force string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagPrefix, Usage: "in place of AGENT: all agents whose names start with the segments of `PREFIX`"},
		&cli.BoolFlag{Name: flagDryRun, Usage: "with --prefix: change nothing, list all agents"},
		&cli.BoolFlag{Name: flagYes, Usage: "with --prefix: do not ask"},
		&cli.BoolFlag{Name: flagForce, Usage: "with --prefix: " + force},
	}
}

// checkPrefixFlags validates the flags of prefixFlags. The flags in forOne are valid only with a
// single agent.
func checkPrefixFlags(c *cli.Context, forOne ...string) error {
	other, needs := []string{flagDryRun, flagYes, flagForce}, "--"+flagPrefix
	switch {
	case !c.IsSet(flagPrefix) && c.NArg() == 0:
		return usageErrorf("AGENT is missing")
	case !c.IsSet(flagPrefix):
	case c.NArg() > 0:
		return usageErrorf("AGENT and --%s exclude each other", flagPrefix)
	case c.String(flagPrefix) == "":
		return usageErrorf("--%s is empty, which would select every agent of the namespace", flagPrefix)
	default:
		other, needs = forOne, "AGENT"
	}
	for _, flag := range other {
		if c.IsSet(flag) {
			return usageErrorf("--%s needs %s", flag, needs)
		}
	}
	return nil
}

// many is a change to all agents below a prefix.
type many struct {
	// verb and done name the change, such as "delete" and "deleted". The confirmation prompt ends
	// with warning.
	verb, done, warning string
	members             []member
	change              func(context.Context, member) error
}

// member is one agent of a batch, and also its JSON form.
type member struct {
	Agent      string `json:"agent"`
	Versions   uint64 `json:"versions"`
	StoredSize int64  `json:"stored_size"`
	DeletedAt  string `json:"deleted_at,omitempty"`
	Changed    bool   `json:"changed"`
	// LeftOut is the reason why the agent is skipped.
	LeftOut string `json:"left_out,omitempty"`
	head    uint64
	// isDenied is true if the caller lacks the role to change the agent.
	isDenied bool
}

func deletedMember(d hawser.DeletedAgent) member {
	return member{Agent: d.ID.Name, Versions: d.Versions, StoredSize: d.StoredSize, DeletedAt: clock(d.DeletedAt)}
}

// leftOutError is the reason why one agent of a batch is skipped.
type leftOutError string

func (e leftOutError) Error() string { return string(e) }

// concernsOne reports whether err affects only one agent, so that the batch can continue.
func concernsOne(err error) bool {
	_, isLeftOut := errors.AsType[leftOutError](err)
	return isLeftOut || slices.Contains(
		[]hawser.Code{hawser.CodeTxnLocked, hawser.CodeRefused, hawser.CodeNotFound, hawser.CodePermissionDenied}, hawser.CodeOf(err))
}

// changeMany asks for confirmation, applies the change and prints the outcome. It returns the
// number of changed agents.
func (p *program) changeMany(c *cli.Context, call caller, m many) (changed int, err error) {
	if !c.Bool(flagDryRun) {
		if err := p.askMany(c, m); err != nil {
			return 0, err
		}
		changed, err = p.runMany(call, m)
	}
	if unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok { // its text suggests --request-id, which --prefix does not accept
		err = &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: m.verb, Key: unknown.RequestID.Agent.String(), Err: unknown.Err}
	}
	if err != nil {
		err = fmt.Errorf("stopped after %s; repeat the command to %s the rest: %w", plural(changed, "agent"), m.verb, err)
	}
	if err = errors.Join(err, p.printMany(c, m, changed)); err != nil {
		return changed, err
	}
	if left := m.where(true); len(left) > 0 && !c.Bool(flagDryRun) {
		code := hawser.CodeConflict
		if slices.ContainsFunc(left, func(one member) bool { return one.isDenied }) {
			code = hawser.CodePermissionDenied // repeating the command cannot succeed
		}
		return changed, &hawser.Error{Code: code, Op: m.verb, Key: below(c), Msg: "left out " + plural(len(left), "agent")}
	}
	return changed, nil
}

func below(c *cli.Context) string { return c.String(flagNamespace) + "/" + c.String(flagPrefix) }

// where returns the skipped items if leftOut is true, and the other items otherwise.
func (m many) where(leftOut bool) []member {
	return slices.DeleteFunc(slices.Clone(m.members), func(one member) bool { return (one.LeftOut != "") != leftOut })
}

// summary describes the agents that the change affects.
func (m many) summary(c *cli.Context) string {
	var sum member
	var deleted []string
	chosen := m.where(false)
	for _, one := range chosen {
		sum.Versions, sum.StoredSize = sum.Versions+one.Versions, sum.StoredSize+one.StoredSize
		if one.DeletedAt != "" {
			deleted = append(deleted, one.DeletedAt)
		}
	}
	text := fmt.Sprintf("%s below %s, with %s (%s)", plural(len(chosen), "agent"), escape(below(c)), plural(sum.Versions, "version"), byteCount(sum.StoredSize))
	if len(deleted) > 0 {
		text += fmt.Sprintf("; %d deleted from %s to %s", len(deleted), slices.Min(deleted), slices.Max(deleted))
	}
	if n := len(m.members) - len(chosen); n > 0 {
		text += fmt.Sprintf("; %d more left out", n)
	}
	return text
}

// askMany lists the first agents of the batch and asks for confirmation.
func (p *program) askMany(c *cli.Context, m many) error {
	chosen := m.where(false)
	if c.Bool(flagYes) || len(chosen) == 0 {
		return nil
	}
	for _, one := range chosen[:min(len(chosen), membersShown)] {
		say(p.stderr, "   %s\n", escape(one.Agent))
	}
	if len(chosen) > membersShown {
		say(p.stderr, "   and %d more (--%s lists all)\n", len(chosen)-membersShown, flagDryRun)
	}
	return p.agree(fmt.Sprintf("This will %s %s.\n%s", m.verb, m.summary(c), m.warning))
}

// runMany applies the change to each item, and stores the outcome in the item. It stops at an error
// that is not specific to one agent.
func (p *program) runMany(call caller, m many) (changed int, err error) {
	bar := p.progress(m.done)
	defer bar.clear()
	var mu sync.Mutex // guards changed and bar
	group, failed := errgroup.WithContext(context.Background())
	group.SetLimit(changedAtOnce)
	for i := 0; i < len(m.members) && failed.Err() == nil; i++ {
		one := &m.members[i]
		if one.LeftOut != "" {
			continue
		}
		group.Go(func() error {
			err := call(func(ctx context.Context) error { return m.change(ctx, *one) })
			if concernsOne(err) {
				one.LeftOut, one.isDenied = err.Error(), hawser.CodeOf(err) == hawser.CodePermissionDenied
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			if one.Changed = err == nil; one.Changed {
				changed++
			}
			bar.show(int64(changed), int64(len(m.members)), plural(changed, "agent"))
			return err
		})
	}
	err = group.Wait()
	return changed, err
}

func (p *program) printMany(c *cli.Context, m many, changed int) error {
	if wantsJSON(c) {
		return p.writeJSON(struct {
			Namespace string   `json:"namespace"`
			Prefix    string   `json:"prefix"`
			DryRun    bool     `json:"dry_run"`
			Agents    []member `json:"agents"`
		}{c.String(flagNamespace), c.String(flagPrefix), c.Bool(flagDryRun), append([]member{}, m.members...)})
	}
	if c.Bool(flagDryRun) {
		t := newTable("AGENT", "VERSIONS", "STORED", "DELETED", "LEFT OUT")
		for _, one := range m.members {
			t.add(one.Agent, number(one.Versions), byteCount(one.StoredSize), one.DeletedAt, one.LeftOut)
		}
		defer say(p.stderr, "hawser: a dry run: the command would %s %s\n", m.verb, m.summary(c))
		return t.write(p.stdout)
	}
	left := m.where(true)
	for _, one := range left[:min(len(left), membersShown)] {
		say(p.stderr, "hawser: left out %s: %s\n", escape(one.Agent), escape(one.LeftOut))
	}
	if len(left) > membersShown {
		say(p.stderr, "hawser: left out %d more (-o json lists all)\n", len(left)-membersShown)
	}
	return p.printf("%s %s below %s\n", m.done, plural(changed, "agent"), escape(below(c)))
}
