// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"strings"
	"testing"
)

type toolFunc func(ctx context.Context, name, arguments, key string) (string, error)

// sourceOf returns a file of this folder from its imports on.
func sourceOf(t *testing.T, file string) string {
	t.Helper()
	source, err := os.ReadFile(file)
	check(t, err)
	_, code, _ := strings.Cut(string(source), "package main\n\n")
	return code
}

// Claim: the Go guide shows the body of guideSample and the function chat, each with its imports. Their
// fence is "golang", because the guide's "go" samples are compiled in the root module, which lacks the SDK.
func TestGuide_ShowsTheSamples(t *testing.T) {
	guide, err := os.ReadFile("../../docs/go.md")
	check(t, err)
	imports, function, _ := strings.Cut(sourceOf(t, "guide_sample_test.go"), "func guideSample(")
	_, body, _ := strings.Cut(strings.ReplaceAll(function, "\n\t", "\n"), "\n")
	body = strings.TrimSuffix(body, "}\n")
	for name, sample := range map[string]string{"guideSample": imports + body, "chat": sourceOf(t, "guide_caller_test.go")} {
		if !strings.Contains(string(guide), "```golang\n"+sample+"```") {
			t.Errorf("docs/go.md differs from %s", name)
		}
	}
}
