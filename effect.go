// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"time"
	"unicode"
	"unicode/utf8"
)

// EffectState is the recorded state of an [Effect]. Values are stored and sent over the network:
// append only.
type EffectState uint8

const (
	// EffectOpen means that the effect has begun and no outcome is recorded. The call may be
	// running, may have finished, or may never have started. Only the process that runs the effect
	// can know which.
	EffectOpen EffectState = iota + 1
	// EffectDone means that the effect has run and its result is recorded.
	EffectDone
	// EffectFailed means that the effect is known not to have happened.
	EffectFailed
	// EffectRetry means that an open effect was resolved as not having happened. The next caller
	// that begins the effect runs it.
	EffectRetry
)

var effectStateNames = [...]string{EffectOpen: "open", EffectDone: "done", EffectFailed: "failed", EffectRetry: "retry"}

// String returns the state as the command line prints it, such as "open".
func (s EffectState) String() string {
	if s > 0 && int(s) < len(effectStateNames) {
		return effectStateNames[s]
	}
	return fmt.Sprintf("effect state %d", uint8(s))
}

// Finished reports whether the effect's outcome is known.
func (s EffectState) Finished() bool { return s == EffectDone || s == EffectFailed }

// EffectPolicy specifies how to handle an effect whose outcome is unknown. Values are stored and
// sent over the network: append only.
type EffectPolicy uint8

const (
	// OnUnknownAsk does not run the effect. It returns an [UnknownEffectError], so that the caller
	// or a person can decide.
	OnUnknownAsk EffectPolicy = iota + 1
	// OnUnknownRetry runs the effect again with its original idempotency key.
	OnUnknownRetry
	// OnUnknownSkip skips the effect and returns an error that matches [ErrEffectSkipped].
	OnUnknownSkip
)

var effectPolicyNames = [...]string{OnUnknownAsk: "ask", OnUnknownRetry: "retry", OnUnknownSkip: "skip"}

// String returns "ask", "retry" or "skip".
func (p EffectPolicy) String() string {
	if p.Valid() {
		return effectPolicyNames[p]
	}
	return fmt.Sprintf("effect policy %d", uint8(p))
}

// Valid reports whether p is a defined policy.
func (p EffectPolicy) Valid() bool { return p > 0 && int(p) < len(effectPolicyNames) }

// Effect is an entry in an agent's journal. It records a call to an external system, and is never
// rolled back.
type Effect struct {
	// Agent is the agent whose journal was queried.
	Agent AgentID
	// ID identifies the effect within the agent. The caller that begins the effect chooses the id.
	ID    string
	State EffectState
	// Policy is the [EffectPolicy] that was passed when the effect was last begun.
	Policy EffectPolicy
	// Key is the idempotency key with which the external system can detect a duplicate call. It is
	// the same for every attempt, and for forks that inherit the effect.
	Key string
	// Description is a human-readable description. Input is the SHA-256 of the call's input, or
	// zero if the caller supplied none.
	Description string
	Input       Hash
	// Attempts counts how many times a caller was allowed to run the effect.
	Attempts uint32
	// Instance is the process that last began the effect, and BegunAt is the time when it did so.
	// Epoch is the agent's epoch at that time, or 0 without a claim. Head is the agent's newest
	// version at that time.
	Instance string
	Epoch    uint64
	Head     uint64
	BegunAt  time.Time
	// Version is the version that was saved together with the effect's outcome, or 0 if the outcome
	// was recorded separately.
	Version    uint64
	FinishedAt time.Time
	// Reason explains why the effect failed or, if Resolved is set, why it was resolved manually.
	Reason   string
	Resolved bool
	// Result is the recorded result, or nil if the caller did not request results. In the list of a
	// [Version]'s effects, Result is also nil if it exceeds 1,000,000 bytes, or once the results exceed
	// [MaxEffectResults] in total. ResultSize is the result's length, even if Result is nil.
	Result     []byte
	ResultSize int64
	// ResultGone is set if the effect is done but the journal lacks its result, because the result
	// was evicted or could not be stored.
	ResultGone bool
	// Revision is the revision of the last change.
	Revision Revision
	// Inherited is set if a fork inherited the effect from its source.
	Inherited bool
}

// Limits of effects.
const (
	// MaxEffectID is the maximum length of an effect id in bytes.
	MaxEffectID = 128
	// MaxEffectDescription is the maximum length of a description in bytes.
	MaxEffectDescription = 256
	// MaxEffectResult is the maximum total size in bytes of the results that one save records. It
	// also limits a result that is recorded manually.
	MaxEffectResult = 64 << 10
	// MaxLongEffectResult is the maximum size in bytes of a result that a journal stores. Below
	// feature level 11, the maximum is 1,000,000 bytes.
	MaxLongEffectResult = 16 << 20
	// MaxEffectsPerSave is the maximum number of effect outcomes that one save records.
	MaxEffectsPerSave = 16
	// MaxEffects is the number of recent effects that a journal always retains. It is also the
	// maximum number of effects that a restore lists. A journal retains older effects for as long
	// as a rollback can reach them.
	MaxEffects = 10_000
	// MaxEffectResults is the total size in bytes of the results that a journal retains. Beyond
	// this size, the journal evicts the oldest results.
	MaxEffectResults = 16 << 20
	// MaxForkDepth is the maximum length of a chain of forks through which effects are inherited.
	MaxForkDepth = 64
)

// EffectResultNotKept is recorded in place of a result that is too long or cannot be encoded.
// The journal then reports the effect as done, with [Effect].ResultGone.
const EffectResultNotKept = "hawser: this effect has happened, and its result is not kept"

// EffectResultGoneError returns the error for a completed effect whose result is missing from the
// journal. The error matches [ErrEffectResultGone].
func EffectResultGoneError(agent AgentID, id string) error {
	flags := []string{"--done", "-f", "FILE", "--reason", "TEXT"}
	flags = append(flags, namespaceFlags(agent.Namespace)...)
	return &Error{
		Code: CodeEffectResultGone, Op: "effect", Key: agent.String() + " " + id,
		Msg: "the effect has happened and will not run again, but its result has expired or could not be stored; continue without the result, or supply one: " + Suggest("hawser effect resolve", []string{agent.Name, id}, flags...).InText(),
	}
}

// CheckEffectID returns an error that matches [ErrInvalid] unless id is 1 to 128 bytes of UTF-8
// without control characters.
func CheckEffectID(id string) error {
	if id == "" || len(id) > MaxEffectID {
		return invalid("effect id", shorten(id), fmt.Sprintf("has %d bytes, expected 1 to %d", len(id), MaxEffectID))
	}
	if !utf8.ValidString(id) {
		return invalid("effect id", shorten(id), "is not valid UTF-8")
	}
	for _, r := range id {
		if unicode.IsControl(r) {
			return invalid("effect id", shorten(id), "contains a control character")
		}
	}
	return nil
}

// UnknownEffectError reports that an effect has begun and its outcome is unknown. It matches
// [ErrEffectUnknown], or [ErrEffectSkipped] if the caller's policy is to skip such effects.
type UnknownEffectError struct {
	Effect Effect
	// Skipped is set when the caller's policy is [OnUnknownSkip].
	Skipped bool
}

// Error implements error.
func (e *UnknownEffectError) Error() string {
	if e.Skipped {
		return fmt.Sprintf("effect %q of agent %q: skipped: its outcome is unknown, and the effect stays open", e.Effect.ID, e.Effect.Agent)
	}
	return fmt.Sprintf("effect %q of agent %q: unknown: begun by %q at %s, and no outcome was recorded; look up its key %s in the external system, then run hawser effect resolve",
		e.Effect.ID, e.Effect.Agent, e.Effect.Instance, e.Effect.BegunAt.UTC().Format(time.RFC3339), e.Effect.Key)
}

// HawserCode returns [CodeEffectUnknown] or [CodeEffectSkipped].
func (e *UnknownEffectError) HawserCode() Code {
	if e.Skipped {
		return CodeEffectSkipped
	}
	return CodeEffectUnknown
}

// Is reports whether target is [ErrEffectUnknown] or, if e.Skipped is set, [ErrEffectSkipped].
func (e *UnknownEffectError) Is(target error) bool {
	if e.Skipped {
		return target == ErrEffectSkipped
	}
	return target == ErrEffectUnknown
}

// FailedEffectError reports that an effect is known not to have happened. It matches
// [ErrEffectFailed]. The effect does not run again under the same id unless it is resolved for a
// retry.
type FailedEffectError struct{ Effect Effect }

// Error implements error.
func (e *FailedEffectError) Error() string {
	return fmt.Sprintf("effect %q of agent %q: failed: %s", e.Effect.ID, e.Effect.Agent, e.Effect.Reason)
}

// HawserCode returns [CodeEffectFailed].
func (e *FailedEffectError) HawserCode() Code { return CodeEffectFailed }

// Is reports whether target is [ErrEffectFailed].
func (e *FailedEffectError) Is(target error) bool { return target == ErrEffectFailed }
