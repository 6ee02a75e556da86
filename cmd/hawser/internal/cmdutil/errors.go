// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/app/hint"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/halt"
)

// Error implements error.
func (e *ExitError) Error() string { return fmt.Sprintf("the command exited with code %d", e.Code) }

// Exit codes. Scripts depend on them.
const (
	ExitOK             = 0
	ExitFailure        = 1
	ExitUsage          = 2
	ExitNotFound       = 3
	ExitConflict       = 4
	ExitUnavailable    = 5
	ExitOutcomeUnknown = 6
)

// badUsageError reports an invalid command line.
type badUsageError struct {
	text    string
	command string // the command whose help applies, such as "state save", or "" for the program
}

func (u badUsageError) Error() string { return u.text }

// UsageError returns an error for an invalid command line, with exit code [ExitUsage].
func UsageError(text string) error { return badUsageError{text: text} }

// UsageErrorf is like [UsageError] with a format.
func UsageErrorf(format string, args ...any) error { return UsageError(fmt.Sprintf(format, args...)) }

// WithCommand records the full command name in err if err is a usage error.
func WithCommand(name string, err error) error {
	if u, ok := err.(badUsageError); ok { //nolint:errorlint // errors.As would also match a wrapped error, and returning that would drop the wrapper
		u.command = strings.TrimSpace(strings.TrimPrefix(name, "hawser"))
		return u
	}
	return err
}

// WithHint adds advice to err. [Env.ReportError] prints the advice on a separate line.
func WithHint(err error, format string, args ...any) error {
	return hint.Addf(err, format, args...)
}

// LocalError marks err as a failure of this process rather than of a call to the cluster. For
// example, a port that is in use then causes the exit code [ExitFailure] instead of
// [ExitUnavailable].
func LocalError(err error) error { return localError{err} }

// localError is the error type of [LocalError].
type localError struct{ error }

func (o localError) Unwrap() error { return o.error }

// ReportError prints err to stderr and returns its exit code.
func (env *Env) ReportError(err error) int {
	if err == nil {
		return ExitOK
	}
	if err == context.Canceled { //nolint:errorlint // an error that wraps Canceled has details that must be printed
		Notef(env.Stderr, "hawser: interrupted\n")
		return ExitInterrupted
	}
	code := ExitCode(err)
	if _, silent := err.(*ExitError); silent { //nolint:errorlint // an error that wraps ExitError has a message that must be printed
		return code
	}
	err = withTLSCause(err)
	Notef(env.Stderr, "hawser: %s\n", EscapeLines(config.Redact(err.Error())))
	if advice := adviceFor(err); advice != "" {
		Notef(env.Stderr, "%s\n", EscapeLines(advice))
	}
	return code
}

// ExitCode returns the exit code for err.
func ExitCode(err error) int {
	if _, ok := errors.AsType[badUsageError](err); ok {
		return ExitUsage
	}
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return exit.Code
	}
	if stopped, ok := errors.AsType[*halt.Error](err); ok {
		return stopped.Reason.ExitCode()
	}
	if _, ok := errors.AsType[*agent.QuarantinedError](err); ok {
		return recovery.ExitQuarantined
	}
	code := hawser.CodeOf(err)
	if _, ok := errors.AsType[localError](err); ok && code != hawser.CodeInvalid {
		return ExitFailure
	}
	switch code {
	case hawser.CodeOK:
		return ExitOK
	case hawser.CodeInvalid:
		return ExitUsage
	case hawser.CodeNotFound, hawser.CodeVersionGone, hawser.CodeCompacted:
		return ExitNotFound
	case hawser.CodeConflict, hawser.CodeFenced, hawser.CodeWrongGeneration, hawser.CodeBusy, hawser.CodeTxnLocked, hawser.CodeTxnAborted, hawser.CodeTxnUndone,
		hawser.CodeLeaseExpired, hawser.CodeOwnershipLost, hawser.CodeMessageGone,
		hawser.CodeEffectUnknown, hawser.CodeEffectSkipped, hawser.CodeEffectFailed, hawser.CodeEffectResultGone:
		return ExitConflict
	case hawser.CodeUnavailable, hawser.CodeOverloaded, hawser.CodeNotLeader, hawser.CodeDeadline, hawser.CodeStorageFull,
		hawser.CodeWrongCluster:
		return ExitUnavailable
	case hawser.CodeOutcomeUnknown:
		return ExitOutcomeUnknown
	case hawser.CodeInternal:
		if errors.Is(err, context.DeadlineExceeded) {
			return ExitUnavailable
		}
	case hawser.CodeTooLarge, hawser.CodeRequestExpired, hawser.CodeRequestMismatch, hawser.CodeCorrupt,
		hawser.CodeUnauthenticated, hawser.CodePermissionDenied, hawser.CodeUnimplemented, hawser.CodeCanceled,
		hawser.CodeRefused, hawser.CodeKeyframeNeeded:
		return ExitFailure
	}
	return ExitFailure
}

// adviceFor returns advice on how to proceed after err, or "".
func adviceFor(err error) string {
	if advice, ok := hint.Of(err); ok {
		return advice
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
	if errors.Is(err, hawser.ErrUnimplemented) && strings.Contains(err.Error(), msgUnknownMethod) {
		return "a node runs a release that is too old for this command; upgrade it (\"hawser cluster members\" shows the versions)"
	}
	if u, ok := errors.AsType[badUsageError](err); ok {
		if u.command != "" {
			return "run " + hawser.Suggest("hawser help", strings.Fields(u.command)).InText() + " for usage"
		}
		return "run \"hawser help\" to list the commands, or \"hawser help COMMAND\" for details"
	}
	return ""
}

// ExitError makes the program exit with Code without printing a message, usually because a child
// command has printed its own.
type ExitError struct{ Code int }

// ExitInterrupted is the exit code after an interrupt. Shells report the same code for a program
// that SIGINT killed.
const ExitInterrupted = 130

// Exists converts the result of a lookup: hawser.ErrNotFound becomes false without an error.
func Exists[T any](_ T, err error) (bool, error) {
	if errors.Is(err, hawser.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
