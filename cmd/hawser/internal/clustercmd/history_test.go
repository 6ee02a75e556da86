// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import "testing"

// Claim: untrusted names and reasons cannot inject a table, a link or HTML into a post-mortem.
func TestMarkdown_ShowsTextAsItIs(t *testing.T) {
	const text = "a | [b](https://c) <img src=x> `d` *e* f_g\n# h"
	if got, want := escapeMarkdown(text), "a \\| \\[b\\](https://c) \\<img src=x\\> \\`d\\` \\*e\\* f\\_g\\\\n\\# h"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
