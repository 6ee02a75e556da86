// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/client/internal/transient"
)

// Reasons for rejecting or not retrying a call.
var (
	// ErrOpen means that the target has failed too often and is temporarily not called.
	ErrOpen = errors.New("the circuit breaker is open")
	// ErrFull means that too many calls are in flight, to this target or to all targets.
	ErrFull = errors.New("too many concurrent calls")
	// ErrRate means that the target's rate limit is reached.
	ErrRate = errors.New("the rate limit is reached")
	// ErrBudget means that too many recent attempts were retries.
	ErrBudget = errors.New("retry budget exhausted")
)

// ErrTimeout is the error of an attempt that took longer than Config.Timeout.
var ErrTimeout = errors.New("the attempt took too long")

// Error describes a failed call. It wraps the error of the last attempt, and any separate reason
// for giving up: ErrOpen, ErrFull, ErrRate, ErrBudget, or the error of the caller's context.
type Error struct {
	Target string
	// Attempts is the number of attempts, including hedges. It is 0 if the policy rejected the
	// call.
	Attempts int
	// Reason is the reason for giving up. It is nil if the last attempt ended the call: its error
	// is permanent or does not allow a retry, or Config.Attempts was reached.
	Reason error
	// Err is the error of the last attempt, or nil if there was no attempt.
	Err error
	// Until is when an open breaker will allow an attempt. It is zero unless Reason is ErrOpen, and
	// is also zero while a trial attempt is in flight.
	Until time.Time

	// class is the policy's classification of Err.
	class Class
}

// Error implements error.
func (e *Error) Error() string {
	s := fmt.Sprintf("call %q", e.Target)
	if e.Attempts > 0 {
		s += fmt.Sprintf(", attempt %d", e.Attempts)
	}
	if e.Reason != nil {
		s += ": " + e.Reason.Error()
	}
	if !e.Until.IsZero() {
		s += " until " + e.Until.UTC().Format(time.RFC3339)
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the reason and the cause.
func (e *Error) Unwrap() []error {
	var errs []error
	for _, err := range []error{e.Reason, e.Err} {
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// Transient reports whether the call may succeed later, whether or not it was executed. If so,
// agent.Run retries its step. Transient returns true unless the error is permanent or the caller
// canceled the call.
func (e *Error) Transient() bool {
	for _, reason := range []error{ErrOpen, ErrFull, ErrRate, ErrBudget} {
		if errors.Is(e.Reason, reason) {
			return true
		}
	}
	switch {
	case e.Timeout():
		return true
	case e.Err == nil || e.class == ClassPermanent:
		return false
	case e.class == ClassTransient || transient.Outage(e.Err):
		return true
	}
	return e.Reason == nil && !isRefusal(e.Err)
}

// isRefusal reports whether a retry would fail with the same error. It ignores any [Class] mark on
// err, because the mark only indicates whether the call was executed.
func isRefusal(err error) bool {
	if c, ok := errors.AsType[*classifiedError](err); ok {
		err = c.error
	}
	if marked, ok := errors.AsType[transient.Marked](err); ok {
		return !marked.Transient()
	}
	return transient.Refused(err)
}

// OpenUntil returns e.Until, and reports whether an open breaker rejected the call.
func (e *Error) OpenUntil() (until time.Time, isOpen bool) {
	return e.Until, errors.Is(e.Reason, ErrOpen)
}

// Timeout reports whether the attempt or the caller's context timed out. net/http uses this method.
func (e *Error) Timeout() bool {
	return errors.Is(e, ErrTimeout) || errors.Is(e, context.DeadlineExceeded)
}

// Class classifies an error by whether the call may be retried.
type Class uint8

// The classes of errors.
const (
	// ClassUnknown means that the call may have been executed.
	ClassUnknown Class = iota
	// ClassTransient means that the call was not executed and may succeed later.
	ClassTransient
	// ClassPermanent means that the call was not executed and will never succeed. The target is
	// healthy.
	ClassPermanent
)

// String returns the name of the class.
func (c Class) String() string {
	switch c {
	case ClassUnknown:
		return "unknown"
	case ClassTransient:
		return "transient"
	case ClassPermanent:
		return "permanent"
	}
	return fmt.Sprintf("class %d", uint8(c))
}

// classifiedError is an error that is marked with a class.
type classifiedError struct {
	error

	class Class
	// after is the retry delay that the target requested, or 0.
	after time.Duration
}

// Unwrap returns the cause.
func (c *classifiedError) Unwrap() error { return c.error }

// RetryAfter returns the delay that the target requested, or 0.
func (c *classifiedError) RetryAfter() time.Duration { return c.after }

func mark(err error, class Class) error {
	if err == nil {
		return nil
	}
	return &classifiedError{error: err, class: class}
}

// Permanent marks err as [ClassPermanent]: the call was not executed and will never succeed. Like
// the other marking functions, it returns nil if err is nil.
func Permanent(err error) error { return mark(err, ClassPermanent) }

// Transient marks err as [ClassTransient]: the call was not executed and may succeed later.
func Transient(err error) error { return mark(err, ClassTransient) }

// Unknown marks err as [ClassUnknown]: the call may have been executed.
func Unknown(err error) error { return mark(err, ClassUnknown) }

// TransientAfter is like [Transient] for an error that came with a retry delay. The policy honors
// the delay, up to Config.MaxDelay.
func TransientAfter(err error, after time.Duration) error {
	if err == nil {
		return nil
	}
	return &classifiedError{error: err, class: ClassTransient, after: after}
}

// Transient reports whether the call may succeed later, whether or not it was executed. If so,
// agent.Run retries its step.
func (c *classifiedError) Transient() bool {
	return c.class == ClassTransient || c.class == ClassUnknown && transient.Outage(c.error)
}

// Class returns the class of a call's error. An error that was marked with a class has that class,
// and a timeout has [ClassUnknown]. Config.Classify classifies all other errors. If Config.Classify
// is nil, the HTTP status or gRPC code in the error determines the class, as in [Policy.Transport]
// and [Policy.UnaryInterceptor]. A refused connection has ClassUnknown, because the call may have
// sent an earlier request.
func (p *Policy) Class(err error) Class {
	if c, ok := errors.AsType[*classifiedError](err); ok {
		return c.class
	}
	if errors.Is(err, ErrTimeout) || errors.Is(err, context.DeadlineExceeded) {
		return ClassUnknown
	}
	if p.cfg.Classify != nil {
		return p.cfg.Classify(err)
	}
	class := classOfStatus(err)
	if marked, ok := errors.AsType[transient.Marked](err); ok && marked.Transient() != (class == ClassTransient) {
		return ClassUnknown // the error's Transient method and its HTTP or gRPC status disagree, so neither is trusted
	}
	return class
}

// classOfStatus returns the class of the HTTP status or gRPC code in another library's error.
func classOfStatus(err error) Class {
	if err == nil || transient.OfStore(err) {
		return ClassUnknown
	}
	switch {
	case status.Code(err) != codes.Unknown:
		return classOf(err, true)
	case transient.NotExecuted(err):
		return ClassTransient
	case transient.Rejected(err):
		return ClassPermanent
	}
	return ClassUnknown
}
