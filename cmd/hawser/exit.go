// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/halt"
)

// Exit codes. Scripts depend on them.
const (
	codeOK          = 0
	codeError       = 1
	codeUsage       = 2
	codeNotFound    = 3
	codeConflict    = 4
	codeUnavailable = 5
	codeUnknown     = 6
)

// usage reports an invalid command line.
type usage struct {
	text    string
	command string // the command whose help applies, such as "state save", or "" for the program
}

func (u usage) Error() string { return u.text }

func usageError(text string) error { return usage{text: text} }

func usageErrorf(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// ofCommand records the full command name in err if err is a usage error.
func ofCommand(name string, err error) error {
	if u, ok := err.(usage); ok { //nolint:errorlint // a wrapped error must keep its wrapper
		u.command = strings.TrimSpace(strings.TrimPrefix(name, "hawser"))
		return u
	}
	return err
}

// hinted is an error with advice that is printed on a separate line.
type hinted struct {
	error
	hint string
}

func (h hinted) Unwrap() error { return h.error }

func hint(err error, format string, args ...any) error {
	return hinted{err, fmt.Sprintf(format, args...)}
}

// markLocal marks err as a failure of this process instead of a call. An error that would
// otherwise mean "unavailable", such as a port in use, then has the exit code [ExitFailure].
func markLocal(err error) error { return own{err} }

// own is the error type of [LocalError].
type own struct{ error }

func (o own) Unwrap() error { return o.error }

// report prints err to stderr and returns its exit code.
func (p *program) report(err error) int {
	if err == nil {
		return codeOK
	}
	if err == context.Canceled { //nolint:errorlint // a wrapping error describes the outcome of the command
		say(p.stderr, "hawser: interrupted\n")
		return codeInterrupted
	}
	code := exitCode(err)
	if _, silent := err.(*exitError); silent { //nolint:errorlint // a wrapping error has a message to print
		return code
	}
	err = withTLSCause(err)
	say(p.stderr, "hawser: %s\n", escapeLines(config.Redact(err.Error())))
	if advice := adviceFor(err); advice != "" {
		say(p.stderr, "%s\n", escapeLines(advice))
	}
	return code
}

// exitCode returns the exit code for err.
func exitCode(err error) int {
	if _, ok := errors.AsType[usage](err); ok {
		return codeUsage
	}
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.code
	}
	if stopped, ok := errors.AsType[*halt.Error](err); ok {
		return stopped.Reason.ExitCode()
	}
	if _, ok := errors.AsType[*agent.QuarantinedError](err); ok {
		return recovery.ExitQuarantined
	}
	code := hawser.CodeOf(err)
	if _, ok := errors.AsType[own](err); ok && code != hawser.CodeInvalid {
		return codeError
	}
	switch code {
	case hawser.CodeOK:
		return codeOK
	case hawser.CodeInvalid:
		return codeUsage
	case hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeCompacted:
		return codeNotFound
	case hawser.CodeConflict, hawser.CodeFenced, hawser.CodeWrongGeneration, hawser.CodeBusy, hawser.CodeTxnLocked, hawser.CodeTxnAborted,
		hawser.CodeLeaseExpired, hawser.CodeOwnershipLost, hawser.CodeMessageGone,
		hawser.CodeEffectUnknown, hawser.CodeEffectSkipped, hawser.CodeEffectFailed, hawser.CodeEffectResultGone:
		return codeConflict
	case hawser.CodeUnavailable, hawser.CodeOverloaded, hawser.CodeNotLeader, hawser.CodeDeadline, hawser.CodeStorageFull,
		hawser.CodeWrongCluster:
		return codeUnavailable
	case hawser.CodeOutcomeUnknown:
		return codeUnknown
	case hawser.CodeInternal:
		if errors.Is(err, context.DeadlineExceeded) {
			return codeUnavailable
		}
	case hawser.CodeTooLarge, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeCorrupt,
		hawser.CodeUnauthenticated, hawser.CodePermissionDenied, hawser.CodeUnimplemented, hawser.CodeCanceled,
		hawser.CodeRefused, hawser.CodeKeyframeNeeded:
		return codeError
	}
	return codeError
}

// adviceFor returns advice on how to proceed after err, or "".
func adviceFor(err error) string {
	if h, ok := errors.AsType[hinted](err); ok {
		return h.hint
	}
	if unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok {
		return "repeat with --request-id " + unknown.RequestID.String()
	}
	if unknown, ok := errors.AsType[*hawser.UnknownMessageError](err); ok {
		return "repeat with --request-id " + unknown.ID.String()
	}
	if fenced, ok := errors.AsType[*hawser.FencedError](err); ok {
		return "only the agent's owner may write; to write without a claim, stop the agent's processes and run " +
			hawser.Suggest("hawser agent unclaim", []string{fenced.Agent.Name}, "--namespace", fenced.Agent.Namespace).InText()
	}
	if errors.Is(err, hawser.ErrUnimplemented) && strings.Contains(err.Error(), unknownCall) {
		return "a node runs a release that is too old for this command; upgrade it (\"hawser cluster members\" shows the versions)"
	}
	if u, ok := errors.AsType[usage](err); ok {
		if u.command != "" {
			return "run " + hawser.Suggest("hawser help", strings.Fields(u.command)).InText() + " for what it takes"
		}
		return "run \"hawser help\" for the commands, \"hawser help COMMAND\" for one of them"
	}
	return ""
}
