// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/snapshot"
)

// Inspect implements Inspector. It reads the transaction log and the accounts' versions twice: from the
// node, and from an archive that the node exports.
func (o *Orders) Inspect(ctx context.Context, name string, node *client.Client, at hawser.Revision) error {
	node, err := o.inNamespace(node)
	if err != nil {
		return err
	}
	listed, err := o.listLedger(ctx, node, at)
	if err != nil {
		return err
	}
	exported, err := exportLedger(ctx, node, at)
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	listed.Source, exported.Source = "node "+name, "the archive of node "+name
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ledgers = append(o.ledgers, listed.Until(at), exported.Until(at))
	return nil
}

// listLedger returns the ledger that a node lists, without the states.
func (o *Orders) listLedger(ctx context.Context, node *client.Client, at hawser.Revision) (l check.Ledger, err error) {
	for i := range accounts {
		for v, err := range node.Agent(nameIn(o, i)).Versions(ctx, client.MinRevision(at)) {
			if err != nil {
				return l, err
			}
			l.Postings = append(l.Postings, postingOf(nameIn(o, i), v))
		}
	}
	for entry, err := range node.TxnLog(ctx, client.TxnFilter{}, client.MinRevision(at)) {
		if err != nil {
			return l, err
		}
		l.Log = append(l.Log, entry)
	}
	return l, nil
}

// exportLedger returns the ledger in a new archive of the client's namespace.
func exportLedger(ctx context.Context, node *client.Client, at hawser.Revision) (l check.Ledger, err error) {
	var file bytes.Buffer
	if _, err := writeArchive(ctx, node.ExportAll, &file, node.Namespace(), "", client.MinRevision(at)); err != nil {
		return l, err
	}
	archive, err := snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		return l, err
	}
	for entry, err := range archive.Agents(node.Namespace(), "") {
		if err != nil {
			return l, err
		}
		postings, err := archivedPostings(archive, entry)
		if err != nil {
			return l, fmt.Errorf("agent %s: %w", entry.ID.Name, err)
		}
		l.Postings = append(l.Postings, postings...)
	}
	l.HasStates = true
	for found, err := range archive.NewCursor().Items(archive.WorkRange()) {
		if err != nil {
			return l, err
		}
		if d, ok := found.Item.(*snapshot.Decision); ok {
			l.Log = append(l.Log, entryOf(d))
		}
	}
	return l, nil
}

// archivedPostings returns the versions of an account in an archive, with their states.
func archivedPostings(archive *snapshot.Archive, entry snapshot.Entry) (postings []check.Posting, err error) {
	account, err := archive.History(entry)
	if err != nil {
		return nil, err
	}
	for v, err := range account.Versions() {
		if err != nil {
			return nil, err
		}
		state, err := account.Materialise(v)
		if err != nil {
			return nil, err
		}
		p := postingOf(entry.ID.Name, v.Version)
		if err := json.Unmarshal(state, &p.State); err != nil {
			return nil, err
		}
		postings = append(postings, p)
	}
	return postings, nil
}

func postingOf(agent string, v hawser.Version) check.Posting {
	return check.Posting{Agent: agent, Number: v.Number, Revision: v.Revision, Txn: v.Txn}
}

// entryOf returns the fields of an archived decision that the checker compares.
func entryOf(d *snapshot.Decision) hawser.TxnInfo {
	t := hawser.TxnInfo{
		ID: d.ID, State: d.State, Reason: d.Reason, Revision: hawser.Revision(d.DecidedAt), Once: d.Repeat.Once,
		BegunAt: time.Unix(0, d.Begun), DecidedAt: time.Unix(0, d.Decided), DeadlineAt: time.Unix(0, d.Deadline),
	}
	if d.Repeat != (snapshot.TxnRepeat{}) {
		t.Attempt = cmp.Or(d.Attempt, d.BegunAt)
	}
	for _, p := range d.Participants {
		agent := hawser.AgentID{Namespace: d.ID.Namespace, Name: p.Name}
		t.Participants = append(t.Participants, hawser.TxnParticipant{Agent: agent, Vote: p.Vote, Reason: p.Reason, Version: p.Version})
	}
	return t
}
