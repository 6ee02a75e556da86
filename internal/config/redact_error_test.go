// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/config"
)

func TestRedactError_HidesCredentials(t *testing.T) {
	const secret = "s3cr3tS3cr3t9876"
	for _, form := range []string{
		"https://me:%s@example.test is down", `Post "https://example.test/v1?key=%s": EOF`, "Authorization: Basic %s",
		"sent bearer %s", "password=%s host=db", `{"api_key": "%s"}`, "Incorrect API key provided: %s", "429 for sk-%s",
	} {
		got := config.RedactError(strings.Replace(form, "%s", secret, 1))
		if strings.Contains(got, secret) || !strings.Contains(got, config.Hidden) {
			t.Errorf("%q became %q", form, got)
		}
	}
}

func TestRedactError_KeepsOrdinaryText(t *testing.T) {
	for _, text := range []string{
		"a message", "seems to hang: no progress for 20s", "429 Too Many Requests: 30000 tokens per min", "basic authentication failed: 401",
	} {
		if got := config.RedactError(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
