// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package warning defines the kinds of warnings about a return to earlier versions, and the sentences
// that a node shares with the report of internal/app/rewind.
package warning

import (
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/suggest"
)

// Kind classifies a warning. The values appear in JSON: add, never rename.
type Kind string

// The kinds, which docs/reference/report.md describes.
const (
	WorkRepeats    Kind = "work_repeats"
	WorkStarts     Kind = "work_starts"
	MessagesLost   Kind = "messages_lost"
	MessagesStay   Kind = "messages_stay"
	Effects        Kind = "effects"
	TxnUndone      Kind = "txn_undone"
	TxnBlocked     Kind = "txn_blocked"
	TxnUnprotected Kind = "txn_unprotected"
	AgentsBelow    Kind = "agents_below"
	TagsRemoved    Kind = "tags_removed"
	TagsKept       Kind = "tags_kept"
	Unknown        Kind = "unknown"
)

// A node's warnings about a rollback to a cut, or their beginnings. The API carries only the text, so a
// reworded sentence has the kind [Unknown] in other releases.
const (
	InboxNotKept         = "it may have lost messages, because the cut has no copy of its inbox"
	InboxNotRewound      = "its inbox may contain messages of the undone work, because the cluster's upgrade is not finished"
	ConsumedFromOutside  = "it has consumed later messages from outside the cut, which are not delivered again"
	SentOutside          = "it has sent messages to agents outside the cut, which are not recalled"
	ExchangedWithLeftOut = "any messages that it has exchanged with the agents that are left out are not undone"
	DroppedReturn        = "messages that an operator has dropped since the cut return"
	UnattributedStay     = "later messages that name no sender stay in its inbox; if an agent of the cut has sent them without a save, it may send them again"
	RunRepeats           = "it is a durable run, whose later steps run again, even those that must run only once; later answers and a cancellation are undone"
	GraphStops           = "its graph was running or had crashed at the cut, and does not resume by itself"
	LaterEffects         = "it has effects that its state at the cut lacks; they are not undone, and run again if the agent gives them other ids"
	ExternalWork         = "its work outside Hawser, such as in a database, is not undone for "
	OutsidersKeep        = "participants that are not rolled back keep their part of "
	TxnsUnchecked        = "not all of its transactions could be checked; their work in a database or in agents outside the cut is not undone"
	removedTagsStart     = "it loses the tags "
	blockedStart         = "the undone transaction"
)

var kinds = []struct {
	start string
	kind  Kind
}{
	{InboxNotRewound, MessagesStay},
	{ConsumedFromOutside, MessagesLost},
	{SentOutside, MessagesStay},
	{ExchangedWithLeftOut, MessagesLost},
	{DroppedReturn, MessagesStay},
	{UnattributedStay, MessagesStay},
	{RunRepeats, WorkRepeats},
	{LaterEffects, Effects},
	{ExternalWork, TxnUndone},
	{OutsidersKeep, TxnUndone},
	{blockedStart, TxnBlocked},
	{removedTagsStart, TagsRemoved},
}

// KindOf classifies a node's warning.
func KindOf(text string) Kind {
	for _, k := range kinds {
		if strings.HasPrefix(text, k.start) {
			return k.kind
		}
	}
	return Unknown
}

// RemovedTags returns the warning of a rollback that removes tags.
func RemovedTags(tags []string) string {
	return fmt.Sprintf(removedTagsStart+"%q, which this version did not have; an erasure by one of them names the agent, but does not purge it", tags)
}

// Blocked returns the warning of a rollback that undoes commits of at-most-once IDs. ids must not
// be empty. revision is that of the rollback, or 0 if it is not known.
func Blocked(namespace string, ids []string, revision uint64) string {
	const maxNamed = 10
	flags := suggest.NamespaceFlags(namespace)
	if len(ids) == 1 {
		command := hawser.Suggest("hawser txn permit", ids, flags...)
		return fmt.Sprintf(blockedStart+` %s cannot commit again until all participants are rolled back and you run "%s"`, ids[0], command)
	}
	names := strings.Join(ids[:min(len(ids), maxNamed)], ", ")
	if len(ids) > maxNamed {
		names += fmt.Sprintf(" and %d more", len(ids)-maxNamed)
	}
	command := "hawser txn permit TXN"
	if revision != 0 {
		command = fmt.Sprint("hawser txn permit --rollback ", revision)
	}
	return fmt.Sprintf(blockedStart+`s %s cannot commit again until all participants are rolled back and you run "%s"`, names, hawser.Suggest(command, nil, flags...))
}
