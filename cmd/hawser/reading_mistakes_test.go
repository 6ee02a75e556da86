// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a plausible command line either works, or says what is wrong with it.
func TestSnapshot_ExplainsMistakes(t *testing.T) {
	t.Parallel()
	file := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	earlier := time.Now().Add(-3 * time.Hour).Format(time.TimeOnly)
	for _, c := range []struct {
		line, output string
		code         int
	}{
		{"state diff FILE default/crew/planner@2 default/crew/planner@2", "version 2 and version 2 are equal", cmdutil.ExitOK},
		{"state diff FILE researcher-7@1 researcher-7@2", "5 bytes and 10 bytes", cmdutil.ExitOK},
		{"state diff FILE crew/planner@1 crew/writer@1", "one agent", cmdutil.ExitUsage},
		{"state diff FILE crew/planner 1", "TO is missing", cmdutil.ExitUsage},
		{"state diff FILE crew/planner 14:00 15:00", "--at", cmdutil.ExitUsage},
		{"state get FILE crew/planner@0", "numbers from 1", cmdutil.ExitNotFound},
		{"state show FILE crew/planner@14:00", "--at TIME", cmdutil.ExitNotFound},
		{"state get FILE crew/planner --until 14:00", "use --at", cmdutil.ExitUsage},
		{"state get FILE crew/planner --at 2001-01-01T00:00:00Z", "had no version yet at 2001", cmdutil.ExitNotFound},
		{"sizes FILE nosuch", `no agents below "default/nosuch"`, cmdutil.ExitOK},
		{"agent list FILE --namespace nosuch", `no agents below "nosuch/"`, cmdutil.ExitOK},
		{"txn list FILE --since 1m --until " + earlier, "--until excludes nothing", cmdutil.ExitNotFound}, // the archive has no log
		{"txn list FILE --since 1h --until 2h", "ends before it starts", cmdutil.ExitUsage},
	} {
		args := strings.Fields("snapshot " + c.line)
		args[slices.Index(args, "FILE")] = file
		t.Run(c.line, func(t *testing.T) {
			t.Parallel()
			want(t, c.code, c.output, args...)
		})
	}
}
