// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/warning"
)

// Target is an agent that receives an earlier version.
type Target struct {
	Name string
	// Live describes the agent before the command. Its Version is nil for a missing agent.
	Live hawser.Agent
	// Version is the earlier version, with the labels and the origin that the new head will have.
	Version hawser.Version
	// Own is the version's number if it belongs to the agent's history, and otherwise 0.
	Own uint64
	// IsUnchanged is set if the command saves nothing, because the agent already has the version.
	IsUnchanged bool
	// Archived is zero unless the version comes from an archive.
	Archived Archived
	// cut is set in a rollback to a cut, which also rewinds the inbox.
	cut *hawser.AgentRollback
}

// Archived holds the facts about a target that only its archive can supply.
type Archived struct {
	// CopyOf is the archived agent's name if the target has another name. SourceHead is the newest
	// version of that agent, or 0 if the copy cannot get its current effects.
	CopyOf     string
	SourceHead uint64
	// HasWorked is set if the agent has had effects, messages or an owner.
	HasWorked bool
	// Pending maps the numbers of the pending messages to their send times in Unix nanoseconds.
	Pending map[uint64]int64
	// Commits lists the agent's commits of at-most-once ids, oldest first.
	Commits []Commit
	// LacksLog is set if Commits is unknown, because the archive covers only a prefix.
	LacksLog bool
}

// Commit identifies a committed transaction.
type Commit struct {
	ID        string
	DecidedAt time.Time
}

// Checker makes reports about the namespace of a client.
type Checker struct {
	Client *client.Client
	// Timeout limits the reads for each agent. It must be positive.
	Timeout time.Duration
	// rollback is the revision of a rollback that has already happened, or 0.
	rollback hawser.Revision
	// made holds the versions that the command has already saved, by the names of their agents.
	made map[string]hawser.Version
}

// concurrency is the number of agents that a Checker reads at once.
const concurrency = 16

// each calls f concurrently with the indexes below n.
func (c Checker) each(ctx context.Context, n int, f func(context.Context, int)) {
	_ = async.Each(n, concurrency, func(i int) error { // no call returns an error
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		f(ctx, i)
		return nil
	})
}

// Check returns the report for a command that changes all the targets. The result is never nil.
func (c Checker) Check(ctx context.Context, targets []Target) Report {
	return c.checkSome(ctx, targets, targets)
}

// checkSome returns the findings about targets, for a command that changes all.
func (c Checker) checkSome(ctx context.Context, all, targets []Target) Report {
	returnsTo := map[string]uint64{}
	for _, t := range all {
		returnsTo[t.Name] = t.Own
	}
	served := c.servedPrefixes(ctx)
	level := sync.OnceValues(func() (uint32, error) { return c.featureLevel(ctx) })
	reports := make([]Report, len(targets))
	c.each(ctx, len(targets), func(ctx context.Context, i int) {
		a := agentCheck{Checker: c, Target: targets[i], returnsTo: returnsTo, level: level}
		if made, ok := c.made[a.Name]; ok {
			a.rollback = made.Revision
		}
		a.isServed = slices.ContainsFunc(served, func(prefix string) bool { return thread.IsBelow(a.Name, prefix) })
		a.run(ctx)
		reports[i] = a.report
	})
	return append(Report{}, slices.Concat(reports...)...)
}

// servedPrefixes returns the prefixes that workers serve. If it cannot read them, every name counts as served.
func (c Checker) servedPrefixes(ctx context.Context) (prefixes []string) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	queues, err := c.Client.Queues(ctx, "")
	if err != nil {
		return []string{""}
	}
	for _, q := range queues {
		if q.Served {
			prefixes = append(prefixes, q.Prefix)
		}
	}
	return prefixes
}

// agentCheck collects the findings about one target.
type agentCheck struct {
	Checker
	Target
	// returnsTo maps the names of all targets to their field Own.
	returnsTo map[string]uint64
	isServed  bool
	// level returns the cluster's feature level.
	level func() (uint32, error)
	// next is the agent's schedule after the command.
	next schedule
	// hasMessages is set if the inbox is not empty.
	hasMessages bool
	undone      undoneSaves
	report      Report
}

func (a *agentCheck) run(ctx context.Context) {
	a.next = scheduleOf(a.Name, a.Version, a.isServed)
	err := a.checkInbox(ctx)
	if !a.IsUnchanged {
		err = cmp.Or(err, a.readUndone(ctx), a.checkCommits(ctx), a.checkProtection(ctx), a.checkTags())
		a.checkWork()
		a.checkUndone()
	}
	if err != nil {
		a.report = append(a.report, unchecked(a.Name, err))
	}
	if a.cut != nil {
		a.addNodeWarnings()
	}
}

// add appends a finding, and returns it so that the caller can set its lists.
func (a *agentCheck) add(kind warning.Kind, text string) *Finding {
	a.report = append(a.report, Finding{Agent: a.Name, Kind: kind, Text: text})
	return &a.report[len(a.report)-1]
}

func unchecked(name string, err error) Finding {
	return Finding{Agent: name, Kind: warning.Unknown, Text: "it is unknown what happens again, because a check has failed: " + err.Error()}
}
