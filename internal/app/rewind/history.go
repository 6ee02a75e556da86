// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"context"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/warning"
)

// maxVersions limits the versions of one agent that a report reads.
const maxVersions = 20_000

// undoneSaves summarizes the versions whose changes the command undoes.
type undoneSaves struct {
	hasMovedMessages bool
	// hasFinished is set if the newest of them has finished the agent.
	hasFinished bool
	// txns contains the ids of the transactions that created them.
	txns map[string]bool
	// hasGap is set if some of them could not be read. hasImported is set if some come from a full
	// restore, which drops the record of moved messages.
	hasGap, hasImported bool
}

// lastSaved returns the number of the newest version of a live or deleted agent, or 0.
func (t Target) lastSaved() uint64 {
	if t.Live.Version != nil {
		return t.Live.Version.Number
	}
	return max(t.Live.Head, 1) - 1 // a delete uses one number
}

// readUndone follows the agent's history back to the target version, and continues in the trash. It skips
// the versions that an earlier rollback has undone.
func (a *agentCheck) readUndone(ctx context.Context) error {
	if a.Own == 0 && a.Live.Version == nil {
		return nil
	}
	a.undone.txns = map[string]bool{}
	agent := a.Client.Agent(a.Name)
	if a.Live.Version == nil && a.lastSaved() > a.Own { // each earlier delete has used a number too
		for v, err := range agent.DeletedVersions(ctx, client.Limit(1)) {
			if err == nil {
				a.Live.Head = v.Number + 1
			}
		}
	}
	next := a.lastSaved()
	for _, list := range []func(context.Context, ...client.ListOption) iter.Seq2[hawser.Version, error]{agent.Versions, agent.DeletedVersions} {
		if next <= a.Own {
			break
		}
		for v, err := range list(ctx, client.Before(next+1), client.Limit(int(min(next-a.Own, maxVersions)))) {
			if isUnreadable(err) {
				break
			}
			if err != nil {
				return err
			}
			if v.Number <= next && v.Number > a.Own {
				a.undone.hasGap = a.undone.hasGap || v.Number < next
				next = a.visit(v)
			}
		}
	}
	a.undone.hasGap = a.undone.hasGap || next > a.Own
	return nil
}

// visit records an undone version, and returns the number of the version that it continues.
func (a *agentCheck) visit(v hawser.Version) uint64 {
	u := &a.undone
	u.hasMovedMessages = u.hasMovedMessages || v.MovedMessages
	u.hasGap = u.hasGap || v.State == hawser.VersionGone
	u.hasImported = u.hasImported || v.CreatedAt.Unix() < int64(a.Client.Generation())
	if v.Number == a.lastSaved() {
		u.hasFinished = client.Finished(v)
	}
	if v.Txn != "" {
		u.txns[v.Txn] = true
	}
	switch {
	case v.Origin.Agent == v.Agent && v.Origin.Number >= a.Own:
		return v.Origin.Number
	case v.Parent != 0 || a.Own == 0:
		return v.Parent
	}
	return max(v.Number, 2) - 2 // the agent was deleted and created again
}

// isUnreadable reports whether the data does not exist, or the caller's role withholds it.
func isUnreadable(err error) bool {
	codes := []hawser.Code{hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodePermissionDenied}
	return slices.Contains(codes, hawser.CodeOf(err))
}

// checkUndone reports the messages of the undone saves, and the parts of the history that are unknown.
func (a *agentCheck) checkUndone() {
	if a.cut != nil { // the node has a record of the messages since the cut
		return
	}
	if a.undone.hasMovedMessages {
		a.add(warning.MessagesLost, "it has consumed or sent messages after this version; consumed messages are lost, and sent messages stay with their recipients and may be sent again")
	}
	mayBeJob := parseWake(a.Version.Labels[labelDue], 1) != never // a new cluster does not know the job's queue yet
	mayWork := mayBeJob || a.Archived.HasWorked || a.Version.Txn != "" || a.Live.Fenced || a.next.listens || a.next.wake != never
	isForeign := a.Own == 0 || a.Own > a.lastSaved()
	switch source := a.Archived.CopyOf; {
	case source != "" && a.Archived.SourceHead == 0 && mayWork && !a.next.isFinished:
		a.add(warning.Unknown, "the copy has only archived effects, because "+source+" is gone, is another agent, or its journal cannot be copied; "+
			"any later effects happen again if the copy runs")
	case source != "":
	case isForeign && mayWork && !a.next.isFinished:
		text := "this cluster has no record of its work after this version; messages may be lost, and effects and transactions that followed the archive may happen again"
		if a.Archived.LacksLog {
			text += "; its earlier transactions can commit again too, and the archive of a prefix does not list them"
		}
		a.add(warning.Unknown, text)
	case a.undone.hasGap && a.Live.Version == nil:
		a.add(warning.Unknown, "not all of its later versions can be checked; messages may be lost, and effects that followed the archive may happen again")
	case a.undone.hasMovedMessages:
	case a.undone.hasGap, a.undone.hasImported && mayWork:
		a.add(warning.Unknown, "not all of its later versions can be checked; any messages that they have consumed are lost, and any that they have sent stay")
	}
}
