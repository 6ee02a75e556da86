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
	// Renewal is due in the last sixth of a lifetime, but at most 14 days before expiry. Automatic
	// tools renew earlier, when a third or a fifth is left.
	renewalDivisor   = 6
	maxRenewalNotice = 14 * day
)

// Lifetime is the validity period of a certificate or a token. Ends is zero if it never expires.
type Lifetime struct{ Begins, Ends time.Time }

// IsEnding reports whether the certificate or token with this lifetime should be renewed now, or
// has already expired.
func (l Lifetime) IsEnding(now time.Time) bool {
	return !l.Ends.IsZero() && l.Ends.Sub(now) <= min(l.Ends.Sub(l.Begins)/renewalDivisor, maxRenewalNotice)
}

// Token is an access token, without its secret.
type Token struct {
	ID, Identity string
	Lifetime
}

// IsNear reports whether the token expires within a day, is still valid but due for renewal, or
// expired within the last day.
func (t Token) IsNear(now time.Time) bool {
	return !t.Ends.IsZero() && (t.Ends.Sub(now).Abs() < day || now.Before(t.Ends) && t.IsEnding(now))
}

// IsDue reports whether an operator must replace the token. A token issued for less than a day is
// meant to expire, and is never due.
func (t Token) IsDue(now time.Time) bool {
	return t.IsNear(now) && t.IsEnding(now) && t.Ends.Sub(t.Begins) >= day
}

// Unreplaced returns the tokens that expire, sorted by expiry. It omits a token if its identity has
// a newer token that lasts longer. It reorders its argument.
func Unreplaced(tokens []Token) (ending []Token) {
	slices.SortFunc(tokens, func(a, b Token) int { return cmp.Or(b.Begins.Compare(a.Begins), cmp.Compare(a.ID, b.ID)) })
	longest := map[string]time.Time{} // latest expiry among each identity's newer tokens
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
