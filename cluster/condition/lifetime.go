// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package condition

import (
	"cmp"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// The last sixth of a lifetime is the time to renew, but at most mostNotice. Tools that renew
	// by themselves do so when a third or a fifth is left.
	lastShare  = 6
	mostNotice = 14 * day
)

// Lifetime is the time in which a certificate or a token is valid. Ends is zero for never.
type Lifetime struct{ Begins, Ends time.Time }

// IsEnding reports whether it is time to renew, or too late.
func (l Lifetime) IsEnding(now time.Time) bool {
	return !l.Ends.IsZero() && l.Ends.Sub(now) <= min(l.Ends.Sub(l.Begins)/lastShare, mostNotice)
}

// Token is an access token, without its secret.
type Token struct {
	ID, Identity string
	Lifetime
}

// IsNear reports whether the token ends within a day, is ending, or has ended within the last day.
func (t Token) IsNear(now time.Time) bool {
	return !t.Ends.IsZero() && (t.Ends.Sub(now).Abs() < day || now.Before(t.Ends) && t.IsEnding(now))
}

// IsDue reports whether somebody has to replace the token. A token that was made for less than a day
// is meant to end.
func (t Token) IsDue(now time.Time) bool {
	return t.IsNear(now) && t.IsEnding(now) && t.Ends.Sub(t.Begins) >= day
}

// Unreplaced returns the tokens that end, in the order of their ends. It leaves out a token if its
// identity has a newer token that lasts longer. It reorders its argument.
func Unreplaced(tokens []Token) (ending []Token) {
	slices.SortFunc(tokens, func(a, b Token) int { return cmp.Or(b.Begins.Compare(a.Begins), cmp.Compare(a.ID, b.ID)) })
	longest := map[string]time.Time{} // the latest end among the newer tokens of an identity
	for _, t := range tokens {
		if end, known := longest[t.Identity]; known && (end.IsZero() || !t.Ends.IsZero() && end.After(t.Ends)) {
			continue
		}
		if longest[t.Identity] = t.Ends; !t.Ends.IsZero() {
			ending = append(ending, t)
		}
	}
	slices.SortStableFunc(ending, func(a, b Token) int { return a.Ends.Compare(b.Ends) })
	return ending
}
