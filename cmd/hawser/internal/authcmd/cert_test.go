// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import "testing"

func TestCertifiedHost(t *testing.T) {
	for host, want := range map[string]string{
		"n1.example": "n1.example", "::1": "::1", "*.nodes.agents.svc": "*.nodes.agents.svc", "*.bücher.example": "*.xn--bcher-kva.example",
		"*": "", "*.": "", "*.*.example": "", "n*.example": "", "a.*.example": "", "*.10.0.0.1": "", "*.example:7420": "", "https://n1": "",
	} {
		if got, err := certifiedHost(host); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", host, got, err, want)
		}
	}
}
