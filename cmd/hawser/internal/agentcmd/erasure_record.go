// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// erasureRecord lists the agents that an erasure leaves, and that only the purged agents link to its selection.
// It is stored before the purge, so that a repeat names those agents too, even after a kill.
//
// The record is a deleted agent. No list of live agents shows it, and it expires with the trash.
type erasureRecord struct {
	RestOfThreads []string `json:"rest_of_threads,omitempty"`
	RestOfRuns    []string `json:"rest_of_runs,omitempty"`
	Recipients    []string `json:"recipients,omitempty"`

	agent    *client.Agent
	isStored bool
}

// loadErasureRecord returns the record of the command's selection. It is empty if there is none.
func loadErasureRecord(c *cli.Context, conn *client.Client) (*erasureRecord, error) {
	tags := slices.Sorted(slices.Values(c.StringSlice(cmdutil.FlagTag)))
	selection := fmt.Sprintf("%q %q %t", c.String(cmdutil.FlagPrefix), tags, c.Bool(flagOrphans))
	sum := sha256.Sum256([]byte(selection))
	r := &erasureRecord{agent: conn.Agent(fmt.Sprintf("hawser-erasures/%x", sum[:16]))}
	stored, err := r.agent.Restore(c.Context, client.WithoutMessages()) // a kill may have prevented its delete
	if errors.Is(err, hawser.ErrNotFound) {
		stored, err = r.agent.RestoreDeleted(c.Context)
	}
	if errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrPermissionDenied) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	r.isStored = true
	if err := json.Unmarshal(stored.State, r); err != nil {
		return nil, fmt.Errorf("%s is no record of an erasure; purge it: %w", r.agent.ID(), err)
	}
	return r, nil
}

// addRemaining adds the recorded agents to b.left that still exist, and that the erasure does not include.
func (r *erasureRecord) addRemaining(c *cli.Context, conn *client.Client, b *batch) error {
	threads, err := thread.Existing(c.Context, conn, r.RestOfThreads)
	if err != nil {
		return err
	}
	runs, err := thread.Existing(c.Context, conn, r.RestOfRuns)
	if err != nil {
		return err
	}
	purges := b.purges(c)
	b.left.RestOfThreads = thread.Union(b.left.RestOfThreads, slices.DeleteFunc(threads, purges))
	b.left.RestOfRuns = thread.Union(b.left.RestOfRuns, slices.DeleteFunc(runs, purges))
	if covers := b.mayCoverSender; covers != nil {
		b.mayCoverSender = func(u hawser.Unstarted) bool { return covers(u) || slices.Contains(r.Recipients, u.Agent.Name) }
	}
	return nil
}

// update sets the record to the agents that a repeat of the erasure would no longer find.
func (r *erasureRecord) update(c *cli.Context, conn *client.Client, b batch) error {
	r.RestOfThreads = b.left.RestOfThreads
	r.RestOfRuns = b.left.RestOfRuns
	if !c.IsSet(cmdutil.FlagTag) { // a sender's name shows its prefix, but not its tags
		return nil
	}
	purges := b.purges(c)
	var found thread.Remains
	err := found.FindRecipients(c.Context, conn, func(u hawser.Unstarted) bool {
		if purges(u.Agent.Name) {
			return false
		}
		if u.SenderPurged && slices.Contains(r.Recipients, u.Agent.Name) {
			return true
		}
		return purges(u.Sender) && !b.mayCoverSender(u)
	})
	r.Recipients = found.Recipients
	return err
}

// store saves the record, or removes it if it is empty.
func (r *erasureRecord) store(ctx context.Context) error {
	if len(r.RestOfThreads)+len(r.RestOfRuns)+len(r.Recipients) == 0 {
		if !r.isStored {
			return nil
		}
		return r.agent.Delete(ctx, client.Purge())
	}
	state, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if _, err := r.agent.Save(ctx, state, client.ContentType(layout.JSONType), client.Overwrite()); err != nil {
		return err
	}
	if err := r.agent.Delete(ctx); !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	return nil
}

// keep updates and stores the record. An erasure must work without the space or the role for that.
func (r *erasureRecord) keep(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller, b batch) error {
	if err := r.update(c, conn, b); err != nil {
		return cmdutil.Explain(err, cmdutil.Endpoints(c))
	}
	err := call(r.store)
	if errors.Is(err, hawser.ErrStorageFull) || errors.Is(err, hawser.ErrPermissionDenied) {
		cmdutil.Notef(env.Stderr, "hawser: a repeat will not name these remaining agents again, because %s cannot be saved: %s\n",
			r.agent.ID(), cmdutil.Escape(thread.List(slices.Concat(r.RestOfThreads, r.RestOfRuns, r.Recipients))))
		return nil
	}
	return err
}
