// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Reason formats text as a single line of 1 to hawser.MaxReason bytes.
func Reason(text string) string {
	var reason strings.Builder
	for _, r := range text { // invalid UTF-8 yields utf8.RuneError
		if unicode.IsControl(r) {
			r = ' '
		}
		if reason.Len()+utf8.RuneLen(r) > hawser.MaxReason {
			break
		}
		reason.WriteRune(r)
	}
	if reason.Len() == 0 {
		return "for no reason given"
	}
	return reason.String()
}

type (
	askKey struct{}
	ask    struct {
		session []byte
		number  uint64
	}
)

// WithAsk returns a context in which a yes vote with a state answers an ask of a voting session.
func WithAsk(ctx context.Context, session []byte, number uint64) context.Context {
	return context.WithValue(ctx, askKey{}, ask{session, number})
}

// SetAsk copies the values of [WithAsk] to a vote, if ctx has them.
func SetAsk(ctx context.Context, vote *hawserv1.StagedVote) {
	if a, ok := ctx.Value(askKey{}).(ask); ok {
		vote.Session = a.session
		vote.Ask = a.number
	}
}
