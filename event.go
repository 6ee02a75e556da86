// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"
)

// EventKind is the type of an [Event]. Values are stored and sent over the network: append only.
type EventKind uint8

const (
	// EventVersionSaved means that a save, rollback or fork created a version.
	EventVersionSaved EventKind = iota + 1
	// EventVersionPruned means that retention or a caller removed a range of versions.
	EventVersionPruned
	// EventVersionBad means that a version was found to be corrupt.
	EventVersionBad
	// EventAgentDeleted means that an agent was deleted.
	EventAgentDeleted
	// EventClaimGranted means that an instance became the owner of an agent.
	EventClaimGranted
	// EventClaimEnded means that a claim ended. Reason explains why.
	EventClaimEnded
	// EventLockGranted means that an instance acquired a lock.
	EventLockGranted
	// EventLockEnded means that an instance stopped holding a lock. Reason explains why.
	EventLockEnded
	// EventTxnBegun means that a transaction began with the agent as a participant.
	EventTxnBegun
	// EventTxnPrepared means that a transaction has all its votes and awaits its initiator's
	// decision. The event is emitted for the first participant only.
	EventTxnPrepared
	// EventTxnCommitted means that a transaction with the agent as a participant was committed.
	EventTxnCommitted
	// EventTxnAborted means that a transaction was aborted. Reason explains why.
	EventTxnAborted
	// EventTxnResolved means that a caller acknowledged a decision on the agent's behalf. Reason
	// explains why.
	EventTxnResolved
	// EventMessageSent means that a message arrived in the agent's inbox. Number is its position
	// there.
	EventMessageSent
	// EventMessageConsumed means that a save of the agent consumed a range of messages.
	EventMessageConsumed
	// EventCutMade means that a cut of Number agents was created.
	EventCutMade
	// EventCutRolledBack means that Number agents were rolled back to a cut. Reason explains why.
	// Each agent also gets its own events.
	EventCutRolledBack
	// EventEffectBegun means that a caller was allowed to run an effect.
	EventEffectBegun
	// EventEffectDone means that an effect's outcome was recorded. Reason is "failed" if the effect
	// did not happen.
	EventEffectDone
	// EventEffectResolved means that an effect was resolved manually. Reason explains why.
	EventEffectResolved
	// EventHealthChanged means that the leader detected a change in the health of an agent's owner.
	// Number is the new [HealthState], and Reason explains it.
	EventHealthChanged
	// EventRuntimeStateBad means that the agent's program cannot resume from version Number. Reason
	// explains why.
	EventRuntimeStateBad
	// EventRuntimeRecovery records a decision by an agent's supervisor. Reason describes the action
	// and the evidence for it.
	EventRuntimeRecovery
	// EventSignal means that a person must act. Reason consists of the signal's name, a colon and a
	// description. Number is the affected version or message. A signal about a token is in the
	// default namespace and has an empty name.
	EventSignal
)

var eventNames = [...]string{
	EventVersionSaved: "VERSION_SAVED", EventVersionPruned: "VERSION_PRUNED", EventVersionBad: "VERSION_BAD",
	EventAgentDeleted: "AGENT_DELETED", EventClaimGranted: "CLAIM_GRANTED", EventClaimEnded: "CLAIM_ENDED",
	EventLockGranted: "LOCK_GRANTED", EventLockEnded: "LOCK_ENDED",
	EventTxnBegun: "TXN_BEGUN", EventTxnPrepared: "TXN_PREPARED", EventTxnCommitted: "TXN_COMMITTED",
	EventTxnAborted: "TXN_ABORTED", EventTxnResolved: "TXN_RESOLVED",
	EventMessageSent: "MESSAGE_SENT", EventMessageConsumed: "MESSAGE_CONSUMED",
	EventCutMade: "CUT_MADE", EventCutRolledBack: "CUT_ROLLED_BACK",
	EventEffectBegun: "EFFECT_BEGUN", EventEffectDone: "EFFECT_DONE", EventEffectResolved: "EFFECT_RESOLVED",
	EventHealthChanged: "HEALTH_CHANGED", EventRuntimeStateBad: "RUNTIME_STATE_BAD", EventRuntimeRecovery: "RUNTIME_RECOVERY",
	EventSignal: "SIGNAL",
}

// EventKinds returns every kind, in order.
func EventKinds() []EventKind {
	kinds := make([]EventKind, 0, len(eventNames)-1)
	for k := range EventKind(len(eventNames) - 1) {
		kinds = append(kinds, k+1)
	}
	return kinds
}

// String returns the kind as the command line prints it, such as
// "VERSION_SAVED".
func (k EventKind) String() string {
	if k > 0 && int(k) < len(eventNames) {
		return eventNames[k]
	}
	return fmt.Sprintf("EVENT_%d", uint8(k))
}

// Event describes one change in the cluster. It carries no state or message content.
type Event struct {
	Kind     EventKind
	Revision Revision
	// Time is the cluster time of the change.
	Time time.Time
	// Name is the agent, lock or cut.
	Name AgentID
	// The meaning of Number depends on Kind:
	//   - for versions, the version that was saved, committed or found bad, or the first one pruned
	//   - for messages, the position in the inbox
	//   - for cuts, the number of agents
	//   - for effects, the version with which the effect was finished
	//   - for health changes, the [HealthState]
	//
	// Last is the end of a range of pruned versions or consumed messages.
	Number, Last uint64
	// Size is the length in bytes of the saved state or of the message.
	Size int64
	// Token is the fencing token of the claim or lock. For a save or vote, it is the token of the
	// writer's claim, or 0 without a claim.
	Token uint64
	// Instance is the process that saved the version, held the resource or sent the message.
	Instance string
	// Reason explains why a hold ended, why a transaction was aborted or resolved, what a cut is
	// for, or why an owner's health changed.
	Reason string
	// Lease is the holder's lease, in claim and lock events.
	Lease LeaseID
	// Txn is the id of a transaction in the agent's namespace. It is set in transaction events, and
	// for versions that a transaction created.
	Txn string
	// Effect is the id of the effect, in effect events.
	Effect string
}

// Cursor is a position in a cluster's event stream, just after the last event of Revision. The zero
// value means no position.
type Cursor struct {
	Generation Generation
	Revision   Revision
}

// IsZero reports whether c is the zero value.
func (c Cursor) IsZero() bool { return c == Cursor{} }

const cursorFormat = 1

// String returns an opaque encoding of c, which [ParseCursor] accepts. The zero value encodes as
// "".
func (c Cursor) String() string {
	if c.IsZero() {
		return ""
	}
	b := []byte{cursorFormat, 0} // the second byte is a shard number, which is always 0
	b = binary.AppendUvarint(b, uint64(c.Generation))
	b = binary.AppendUvarint(b, uint64(c.Revision))
	return requestIDEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
}

// ParseCursor parses the result of [Cursor.String]. It returns the zero value for "". Errors match
// [ErrInvalid].
func ParseCursor(s string) (Cursor, error) {
	if s == "" {
		return Cursor{}, nil
	}
	bad := func(why string) (Cursor, error) {
		return Cursor{}, &Error{Code: CodeInvalid, Op: "cursor", Key: shorten(s), Msg: why + "; copy the whole value"}
	}
	b, err := requestIDEncoding.DecodeString(s)
	if err != nil || len(b) < 2+2+4 {
		return bad("is not a cursor")
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	switch {
	case crc32.Checksum(body, castagnoli) != sum:
		return bad("has an invalid checksum")
	case body[0] != cursorFormat || body[1] != 0:
		return bad("has an unsupported format or shard")
	}
	generation, n := binary.Uvarint(body[2:])
	if n <= 0 {
		return bad("is truncated")
	}
	revision, m := binary.Uvarint(body[2+n:])
	if m <= 0 || 2+n+m != len(body) {
		return bad("is truncated")
	}
	c := Cursor{Generation: Generation(generation), Revision: Revision(revision)}
	if c.String() != s { // rejects embedded newlines and non-minimal varints
		return bad("is malformed")
	}
	return c, nil
}
