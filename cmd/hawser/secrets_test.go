// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/config/settingtest"
)

// Claim: a secret that a user passes in the wrong place is never printed, either in an error or in
// "context list".
func TestSecrets_AreNotPrinted(t *testing.T) {
	t.Parallel()
	token := settingtest.Load(t).Tokens[0].Want
	env := map[string]string{"XDG_CONFIG_HOME": t.TempDir()}
	command(t, env, "context", "add", "c", "--url", "http://me:SECRET@a.test")
	for _, text := range []string{command(t, env, "context", "list").Stdout, command(t, env, "agent", "list", "--token="+token).Stderr} {
		if strings.Contains(text, "SECRET") || !strings.Contains(text, "[hidden]") {
			t.Errorf("the secret is not hidden: %s", text)
		}
	}
}
