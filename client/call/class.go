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

// Class classifies an error by whether the call may be retried.
type Class uint8

// The classes.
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
type classed struct {
	error

	class Class
	// after is the retry delay that the target requested, or 0.
	after time.Duration
}

// Unwrap returns the cause.
func (c *classed) Unwrap() error { return c.error }

// RetryAfter returns the delay that the target requested, or 0.
func (c *classed) RetryAfter() time.Duration { return c.after }

func mark(err error, class Class) error {
	if err == nil {
		return nil
	}
	return &classed{error: err, class: class}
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
	return &classed{error: err, class: ClassTransient, after: after}
}

// Transient reports whether the call may succeed later, whether or not it was executed. If so,
// agent.Run retries its step.
func (c *classed) Transient() bool {
	return c.class == ClassTransient || c.class == ClassUnknown && transient.Outage(c.error)
}

// Class returns the class of an error of a call. A marked error has the class of its mark, and a
// timeout is unknown. Config.Classify decides about other errors. Without it, the HTTP status or
// gRPC code in the error decides, as in [Policy.Transport] and [Policy.UnaryInterceptor]. A
// refused connection is unknown, because the call may have sent another request before.
func (p *Policy) Class(err error) Class {
	if c, ok := errors.AsType[*classed](err); ok {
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
		return ClassUnknown // the error overrides its status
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
