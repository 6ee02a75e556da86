// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"strings"
	"testing"
)

func TestStepErrorText(t *testing.T) {
	for name, c := range map[string]struct{ reported, want string }{
		"plain":           {"the account is frozen", "the account is frozen"},
		"empty":           {" \n", "an error without a text"},
		"controls":        {"a\r\n\tb\x1b[2J\u009bc\u202ed\u2028e", "a b c d e"},
		"coloured secret": {"\x1b[31mrefused:\x1b[0m \x1b[1msk-" + strings.Repeat("A", 40) + "\x1b[0m", "refused: [hidden]"},
		"secret":          {"login with password=hunter22 refused", "login with password=[hidden] refused"},
		"at the limit":    {strings.Repeat("x", 256), strings.Repeat("x", 256)},
		"long":            {strings.Repeat("凍", 100), strings.Repeat("凍", 84) + "…"},
		"secret at a cut": {strings.Repeat("x", 240) + " sk-" + strings.Repeat("A", 40), strings.Repeat("x", 240) + " [hidden]"},
		"unexamined rest": {"a" + strings.Repeat(" ", 5000) + "b", "a…"},
	} {
		if got := stepErrorText(c.reported); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
