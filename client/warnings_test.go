// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"log"
	"strings"
	"testing"
)

// Claim: without a Logger, only warnings and errors reach the program's default log.
func TestConfig_LogsWarningsByDefault(t *testing.T) {
	var out strings.Builder
	before := log.Writer()
	log.SetOutput(&out)
	logger := Config{}.withDefaults().Logger
	logger.Info("routine")
	logger.Warn("trouble")
	log.SetOutput(before)
	if got := out.String(); strings.Contains(got, "routine") || !strings.Contains(got, "WARN hawser: trouble") {
		t.Errorf("got the log %q, want only the warning", got)
	}
}
