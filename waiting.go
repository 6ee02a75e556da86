// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"time"
)

// LabelAnswerTo marks a message as a question. Its value is the agent that waits for the answer.
const LabelAnswerTo = "hawser.answer-to"

// LabelManualAnswer marks an answer that a person gave, as in the console or with "hawser message answer".
// Its value is "true". If a Go agent cannot decode such an answer, it asks again.
const LabelManualAnswer = "hawser.manual-answer"

// LabelAsks marks a version whose agent is paused until a person answers. Its value is the
// question, shortened to one line.
const LabelAsks = "hawser.asks"

// LabelCrashed marks a version whose agent is no longer resumed, because it keeps crashing its
// process. Its value is the number of crashes.
const LabelCrashed = "hawser.crashed"

// WaitingKind is the type of a [Waiting] item. Values are sent over the network: append only.
type WaitingKind uint8

const (
	// WaitingQuestion is an agent that has asked a question, either as a durable run or with
	// [LabelAsks].
	WaitingQuestion WaitingKind = iota + 1
	// WaitingMessage is a question sent to an unfinished agent that no process runs. A withdrawn question
	// does not count, and neither does a question to a served agent, which waits for a worker.
	WaitingMessage
	// WaitingEffect is an effect that must not run twice and whose outcome is unknown.
	WaitingEffect
	// WaitingTransaction is a decided transaction that an agent without an owner has not acknowledged.
	WaitingTransaction
	// WaitingQuarantine is a quarantined agent, which no process may run.
	WaitingQuarantine
	// WaitingCrash is an agent whose process died during a run, and that no process has resumed. See
	// [LabelLease] and [LabelCrashed]. If Number is 0, the agent's step fails, and Text includes its [LastError].
	WaitingCrash
	// WaitingInbox is a served agent whose step was given up, because the inbox of the agent in ID is full. It
	// continues when that inbox has room or is deleted.
	WaitingInbox
)

var waitingNames = [...]string{
	WaitingQuestion: "question", WaitingMessage: "message", WaitingEffect: "effect", WaitingTransaction: "transaction", WaitingQuarantine: "quarantine",
	WaitingCrash: "crash", WaitingInbox: "inbox",
}

// String returns the name of the kind, such as "question".
func (k WaitingKind) String() string {
	if k > 0 && int(k) < len(waitingNames) {
		return waitingNames[k]
	}
	return fmt.Sprintf("waiting %d", uint8(k))
}

// Waiting describes work that is blocked until a person acts.
type Waiting struct {
	Kind  WaitingKind
	Agent AgentID
	// ID is the id of the effect or transaction, or the name of the agent whose inbox is full.
	ID string
	// Number is the number of the message, or of the version that asks the question or crashed.
	Number uint64
	Since  time.Time
	// Text is a one-line description. A shortened question ends with "..." or "…".
	Text string
	// Key is the effect's idempotency key.
	Key string
	// Instance is the process that sent the message or began the effect.
	Instance string
	// Attempt is the effect's attempt whose outcome is unknown. Nodes before 0.9.0 report 0.
	Attempt uint32
}
