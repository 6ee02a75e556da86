// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// sentinels lists every code with its sentinel and its number. The numbers are sent over the
// network, so changing them breaks old clients.
var sentinels = []struct {
	number   uint16
	code     hawser.Code
	sentinel error
	retry    hawser.Retry
}{
	{1, hawser.CodeInternal, hawser.ErrInternal, hawser.RetryNever},
	{2, hawser.CodeInvalid, hawser.ErrInvalid, hawser.RetryNever},
	{3, hawser.CodeNotFound, hawser.ErrNotFound, hawser.RetryNever},
	{4, hawser.CodeVersionGone, hawser.ErrVersionGone, hawser.RetryNever},
	{5, hawser.CodeConflict, hawser.ErrConflict, hawser.RetryNever},
	{6, hawser.CodeFenced, hawser.ErrFenced, hawser.RetryNever},
	{7, hawser.CodeTooLarge, hawser.ErrTooLarge, hawser.RetryNever},
	{8, hawser.CodeOverloaded, hawser.ErrOverloaded, hawser.RetryBackoff},
	{9, hawser.CodeStorageFull, hawser.ErrStorageFull, hawser.RetryNever},
	{10, hawser.CodeUnavailable, hawser.ErrUnavailable, hawser.RetryBackoff},
	{11, hawser.CodeNotLeader, hawser.ErrNotLeader, hawser.RetryElsewhere},
	{12, hawser.CodeOutcomeUnknown, hawser.ErrOutcomeUnknown, hawser.RetrySameID},
	{13, hawser.CodeRequestExpired, hawser.ErrRequestExpired, hawser.RetryNever},
	{14, hawser.CodeRequestMismatch, hawser.ErrRequestMismatch, hawser.RetryNever},
	{15, hawser.CodeWrongGeneration, hawser.ErrWrongGeneration, hawser.RetryNever},
	{16, hawser.CodeCorrupt, hawser.ErrCorrupt, hawser.RetryNever},
	{17, hawser.CodeUnauthenticated, hawser.ErrUnauthenticated, hawser.RetryNever},
	{18, hawser.CodePermissionDenied, hawser.ErrPermissionDenied, hawser.RetryNever},
	{19, hawser.CodeUnimplemented, hawser.ErrUnimplemented, hawser.RetryNever},
	{20, hawser.CodeDeadline, hawser.ErrDeadline, hawser.RetryNever},
	{21, hawser.CodeCanceled, hawser.ErrCanceled, hawser.RetryNever},
	{22, hawser.CodeRefused, hawser.ErrRefused, hawser.RetryNever},
	{23, hawser.CodeKeyframeNeeded, hawser.ErrKeyframeNeeded, hawser.RetryNever},
	{24, hawser.CodeCompacted, hawser.ErrCompacted, hawser.RetryNever},
	{25, hawser.CodeLeaseExpired, hawser.ErrLeaseExpired, hawser.RetryNever},
	{26, hawser.CodeOwnershipLost, hawser.ErrOwnershipLost, hawser.RetryNever},
	{27, hawser.CodeBusy, hawser.ErrBusy, hawser.RetryNever},
	{28, hawser.CodeTxnLocked, hawser.ErrTxnLocked, hawser.RetryNever},
	{29, hawser.CodeTxnAborted, hawser.ErrTxnAborted, hawser.RetryNever},
	{30, hawser.CodeMessageGone, hawser.ErrMessageGone, hawser.RetryNever},
	{31, hawser.CodeEffectUnknown, hawser.ErrEffectUnknown, hawser.RetryNever},
	{32, hawser.CodeEffectSkipped, hawser.ErrEffectSkipped, hawser.RetryNever},
	{33, hawser.CodeEffectFailed, hawser.ErrEffectFailed, hawser.RetryNever},
	{34, hawser.CodeWrongCluster, hawser.ErrWrongCluster, hawser.RetryBackoff},
	{35, hawser.CodeEffectResultGone, hawser.ErrEffectResultGone, hawser.RetryNever},
	{36, hawser.CodeTxnUndone, hawser.ErrTxnUndone, hawser.RetryNever},
}

// Claim: every code has its own fixed number, description, sentinel and retry advice. A sentinel
// matches only its own code, however deeply it is wrapped.
func TestCodes_Table(t *testing.T) {
	codes := hawser.Codes()
	if len(codes) != len(sentinels) {
		t.Fatalf("%d codes, %d rows in the table: add the new code as the last row", len(codes), len(sentinels))
	}
	words := map[string]hawser.Code{}
	for i, row := range sentinels {
		if codes[i] != row.code || uint16(row.code) != row.number {
			t.Errorf("row %d: Codes() has %d, code is %d, number must stay %d", i, codes[i], row.code, row.number)
		}
		if other, taken := words[row.code.String()]; taken || strings.HasPrefix(row.code.String(), "code ") {
			t.Errorf("code %d prints as %q (also code %d)", row.code, row.code, other)
		}
		words[row.code.String()] = row.code
		if got := row.code.Retry(); got != row.retry {
			t.Errorf("%s: retry %s, want %s", row.code, got, row.retry)
		}
		wrapped := fmt.Errorf("outer: %w", &hawser.Error{Code: row.code, Op: "save", Key: "a", Err: io.ErrUnexpectedEOF})
		for _, other := range sentinels {
			if got := errors.Is(wrapped, other.sentinel); got != (other.code == row.code) {
				t.Errorf("errors.Is(%v, %v) = %v", wrapped, other.sentinel, got)
			}
		}
		if hawser.CodeOf(wrapped) != row.code || !errors.Is(wrapped, io.ErrUnexpectedEOF) {
			t.Errorf("%v: code %s, or lost its cause", wrapped, hawser.CodeOf(wrapped))
		}
	}
	if got := hawser.Code(9999).String(); got != "code 9999" {
		t.Errorf("an unknown code prints as %q", got)
	}
}

// Claim: CodeOf returns CodeOK for nil and CodeInternal for foreign errors.
func TestCodeOf_OtherErrors(t *testing.T) {
	if got := hawser.CodeOf(nil); got != hawser.CodeOK {
		t.Errorf("CodeOf(nil) = %s", got)
	}
	if got := hawser.CodeOf(io.EOF); got != hawser.CodeInternal {
		t.Errorf("CodeOf(io.EOF) = %s", got)
	}
	joined := errors.Join(io.EOF, &hawser.Error{Code: hawser.CodeTooLarge})
	if got := hawser.CodeOf(joined); got != hawser.CodeTooLarge {
		t.Errorf("CodeOf(joined) = %s", got)
	}
}

// Claim: only a bare sentinel matches every error with its code. An error with more detail matches
// only itself.
func TestError_IsNeedsABareSentinel(t *testing.T) {
	specific := &hawser.Error{Code: hawser.CodeNotFound, Key: "a"}
	other := &hawser.Error{Code: hawser.CodeNotFound, Key: "b"}
	if errors.Is(other, specific) {
		t.Error("an error about b matches one about a")
	}
	if !errors.Is(specific, hawser.ErrNotFound) || !errors.Is(specific, specific) {
		t.Error("a specific error does not match its sentinel or itself")
	}
}

// Claim: errors print the operation, key, problem and cause, and omit empty parts.
func TestErrors_Print(t *testing.T) {
	agent := hawser.AgentID{Namespace: "default", Name: "a"}
	zero, twelve := uint64(0), uint64(12)
	for _, tc := range []struct {
		err  error
		want string
	}{
		{&hawser.Error{Code: hawser.CodeNotFound}, "not found"},
		{&hawser.Error{Code: hawser.CodeNotFound, Op: "restore", Key: "default/a"}, `restore "default/a": not found`},
		{&hawser.Error{Code: hawser.CodeInvalid, Op: "agent name", Key: "a/", Msg: "has an empty segment"}, `agent name "a/": has an empty segment`},
		{&hawser.Error{Code: hawser.CodeInvalid}, "invalid argument"},
		{&hawser.Error{Code: hawser.CodeUnavailable, Key: "x", Err: io.EOF}, `"x": unavailable: EOF`},
		{
			&hawser.ConflictError{Agent: agent, Expected: &twelve, Head: hawser.Version{Number: 14}},
			`agent "default/a": conflict: the newest version is 14, expected version 12; restore the agent, then decide what to save`,
		},
		{
			&hawser.ConflictError{Agent: agent, Expected: &zero, Head: hawser.Version{Number: 1}},
			`agent "default/a": conflict: the newest version is 1, expected none; restore the agent, then decide what to save`,
		},
		{
			&hawser.ConflictError{Agent: agent},
			`agent "default/a": conflict: the agent has no versions; restore the agent, then decide what to save`,
		},
	} {
		if got := tc.err.Error(); got != tc.want {
			t.Errorf("prints %q\nwant   %q", got, tc.want)
		}
	}
}

// Claim: typed errors match their sentinel, carry their code and work with errors.As. After a
// timeout, both the cause and ErrOutcomeUnknown match (G8), and the message contains the request id
// for a retry.
func TestErrors_Typed(t *testing.T) {
	conflict := fmt.Errorf("save: %w", &hawser.ConflictError{Head: hawser.Version{Number: 3}})
	if !errors.Is(conflict, hawser.ErrConflict) || errors.Is(conflict, hawser.ErrNotFound) || hawser.CodeOf(conflict) != hawser.CodeConflict {
		t.Errorf("conflict matches the wrong sentinels, code %s", hawser.CodeOf(conflict))
	}
	if typed, ok := errors.AsType[*hawser.ConflictError](conflict); !ok || typed.Head.Number != 3 {
		t.Errorf("AsType = %+v, %v", typed, ok)
	}

	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestSave, Agent: hawser.AgentID{Namespace: "default", Name: "a"}}
	unknown := fmt.Errorf("save: %w", &hawser.UnknownOutcomeError{RequestID: id, Err: context.DeadlineExceeded})
	if !errors.Is(unknown, hawser.ErrOutcomeUnknown) || !errors.Is(unknown, context.DeadlineExceeded) || hawser.CodeOf(unknown) != hawser.CodeOutcomeUnknown {
		t.Errorf("unknown outcome does not match: %v", unknown)
	}
	if !strings.Contains(unknown.Error(), id.String()) {
		t.Errorf("%q does not name the request id", unknown)
	}
}

// Claim: every Retry value has a description.
func TestRetry_String(t *testing.T) {
	for _, row := range sentinels {
		if row.retry.String() == "" {
			t.Errorf("advice %d has no words", row.retry)
		}
	}
}

// Claim: the error of a timed-out transaction names a participant that has not voted.
func TestTxnAbortedError_NamesWhoHasNotVoted(t *testing.T) {
	deadline := time.Unix(100, 0)
	of := func(decided time.Time, votes ...hawser.Vote) string {
		e := &hawser.TxnAbortedError{Txn: hawser.TxnInfo{ID: hawser.TxnID{ID: "t"}, Reason: "why", DeadlineAt: deadline, DecidedAt: decided}}
		for i, vote := range votes {
			e.Txn.Participants = append(e.Txn.Participants, hawser.TxnParticipant{Agent: hawser.AgentID{Name: string(rune('a' + i))}, Vote: vote})
		}
		return e.Error()
	}
	for got, want := range map[string]string{
		of(deadline.Add(-1), hawser.VoteNo, hawser.VoteNone):                  `transaction "t": aborted: why`,
		of(deadline, hawser.VoteYes, hawser.VoteNone):                         `transaction "t": aborted: why; "b" has not voted`,
		of(deadline, hawser.VoteNone, hawser.VoteNone, hawser.VoteNone):       `transaction "t": aborted: why; "a" has not voted, nor have 2 others`,
		of(deadline, hawser.VoteYes):                                          `transaction "t": aborted: why`,
		(&hawser.TxnAbortedError{Txn: hawser.TxnInfo{Reason: "why"}}).Error(): `transaction "": aborted: why`,
	} {
		if got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

// Claim: ConflictError.Permanent returns true only if the failed condition can never become true
// again.
func TestConflictError_Permanent(t *testing.T) {
	number := func(n uint64) *uint64 { return &n }
	for name, tt := range map[string]struct {
		expected *uint64
		head     uint64
		want     bool
	}{
		"no condition known":              {nil, 5, false},
		"must not exist, but does":        {number(0), 5, false},
		"the head is newer":               {number(3), 5, true},
		"the expected version is gone":    {number(3), 0, true},
		"the expected version is to come": {number(9), 5, false},
	} {
		e := &hawser.ConflictError{Expected: tt.expected, Head: hawser.Version{Number: tt.head}}
		if got := e.Permanent(); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
