// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/auth"
)

// maxText is the maximum length of a text in a note. Names have their own limits.
const maxText = 512

// Of returns the audit note for a command, or nil if the command is not audited. The caller is
// taken from ctx. A leader job has no caller.
func Of(ctx context.Context, c fsm.Command) *audit.Note {
	noted, ok := c.(audit.Noted)
	if !ok {
		return nil
	}
	n := noted.Note()
	if n == nil {
		return nil
	}
	sign(ctx, n)
	n.Aside = n.Address == ""
	return n
}

// setCaller copies the caller in ctx to n.
func sign(ctx context.Context, n *audit.Note) {
	who := auth.From(ctx)
	n.Identity, n.Address = clip(who.Identity), clip(who.Address)
	if who.Proof != auth.Nothing {
		n.Proof = who.Proof.String()
	}
	n.Instance = clip(instanceOf(ctx))
	n.Detail = clip(n.Detail)
}

// clip truncates untrusted text to maxText and makes it valid UTF-8.
func clip(s string) string {
	if len(s) <= maxText && utf8.ValidString(s) {
		return s
	}
	return strings.ToValidUTF8(s[:min(len(s), maxText)], "")
}
