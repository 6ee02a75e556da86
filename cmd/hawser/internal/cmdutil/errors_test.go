// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
)

// Claim: every error code maps to the exit code that the help documents, whether or not the error
// is wrapped.
func TestExitCode_EveryCode(t *testing.T) {
	want := map[hawser.Code]int{
		hawser.CodeInternal: 1, hawser.CodeInvalid: 2, hawser.CodeNotFound: 3, hawser.CodeVersionGone: 3,
		hawser.CodeConflict: 4, hawser.CodeFenced: 4, hawser.CodeTooLarge: 1, hawser.CodeOverloaded: 5,
		hawser.CodeStorageFull: 5, hawser.CodeUnavailable: 5, hawser.CodeNotLeader: 5, hawser.CodeOutcomeUnknown: 6,
		hawser.CodeRequestExpired: 1, hawser.CodeRequestMismatch: 1, hawser.CodeWrongGeneration: 4, hawser.CodeCorrupt: 1,
		hawser.CodeUnauthenticated: 1, hawser.CodePermissionDenied: 1, hawser.CodeUnimplemented: 1, hawser.CodeDeadline: 5,
		hawser.CodeCanceled: 1, hawser.CodeRefused: 1, hawser.CodeKeyframeNeeded: 1, hawser.CodeCompacted: 3, hawser.CodeBusy: 4,
		hawser.CodeTxnLocked: 4, hawser.CodeTxnAborted: 4, hawser.CodeTxnUndone: 4,
		hawser.CodeLeaseExpired: 4, hawser.CodeOwnershipLost: 4, hawser.CodeMessageGone: 4,
		hawser.CodeEffectUnknown: 4, hawser.CodeEffectSkipped: 4, hawser.CodeEffectFailed: 4, hawser.CodeEffectResultGone: 4, hawser.CodeWrongCluster: 5,
	}
	for _, code := range hawser.Codes() {
		wanted, known := want[code]
		if !known {
			t.Errorf("code %q has no expected exit code: add it here and to errors.go", code)
		}
		if got := ExitCode(fmt.Errorf("outer: %w", &hawser.Error{Code: code})); got != wanted {
			t.Errorf("%s: exit code %d, want %d", code, got, wanted)
		}
	}
}

func TestExitCode_OtherErrors(t *testing.T) {
	expect := uint64(1)
	id := hawser.RequestID{Kind: hawser.RequestSave, Agent: hawser.AgentID{Namespace: "default", Name: "a"}, Expect: &expect}
	for _, test := range []struct {
		err  error
		code int
		text string // expected on stderr
	}{
		{nil, 0, ""},
		{errors.New("odd"), 1, "hawser: odd\n"},
		{UsageError("bad words"), 2, "hawser: bad words\nrun \"hawser help\""},
		{&hawser.ConflictError{Agent: id.Agent, Head: hawser.Version{Number: 7}}, 4, "newest version is 7"},
		{&hawser.UnknownOutcomeError{RequestID: id, Err: context.DeadlineExceeded}, 6, "\nrepeat with --request-id " + id.String() + "\n"},
		{&hawser.FencedError{Agent: id.Agent, Epoch: 1, Owner: "one"}, 4, `run "hawser agent unclaim a --namespace default"`},
		{context.DeadlineExceeded, 5, "hawser: context deadline exceeded\n"},
		{context.Canceled, 130, "hawser: interrupted\n"},
		{&halt.Error{Reason: halt.Damaged, Where: "wal/1"}, halt.Damaged.ExitCode(), "wal/1"},
		{localError{&hawser.Error{Code: hawser.CodeUnavailable}}, 1, "unavailable"},
		{localError{&hawser.Error{Code: hawser.CodeInvalid}}, 2, "invalid"},
		{localError{&halt.Error{Reason: halt.Log}}, halt.Log.ExitCode(), "log"},
		{&hawser.Error{Code: hawser.CodeUnimplemented, Msg: "unknown method DropMessage for service hawser.v1.Messages"}, 1, "\na node runs a release that is too old"},
		{WithHint(errors.New("no"), "do %s", "this"), 1, "hawser: no\ndo this\n"},
		{errors.New("from \x1b[31m elsewhere"), 1, `\x1b[31m`},
	} {
		var stderr bytes.Buffer
		env := &Env{Stderr: &stderr}
		if got := env.ReportError(test.err); got != test.code || !strings.Contains(stderr.String(), test.text) {
			t.Errorf("%v: exit code %d, want %d; stderr %q, want %q", test.err, got, test.code, stderr.String(), test.text)
		}
	}
}
