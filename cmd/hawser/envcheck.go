// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
)

// envPrefix is the prefix of all of Hawser's environment variables.
const envPrefix = "HAWSER_"

// envWarnings returns a warning for each unknown environment variable that looks like a misspelling
// of one of Hawser's variables. Unknown variables are not errors, because platforms set variables
// such as HAWSER_PORT automatically.
func envWarnings(environment []string) (lines []string) {
	known := []string{cmdutil.EnvFence, cmdutil.EnvAgent, cmdutil.EnvLock, cmdutil.EnvInstance, cmdutil.EnvEffectKey, recovery.EnvBuild, recovery.EnvShed, "HAWSER_TOKEN", "HAWSER_URL"}
	server := &cli.Command{Name: "server"} // the server has the global flags and its own
	for _, flags := range []map[string]bool{cmdutil.GlobalEnvFlags, servercmd.Settings, {cmdutil.FlagAllUsers: true}} {
		for flag := range flags {
			known = append(known, cmdutil.EnvVarName(server, flag))
		}
	}
	slices.Sort(known)
	for _, variable := range environment {
		name, _, _ := strings.Cut(variable, "=")
		if !strings.HasPrefix(strings.ToUpper(name), envPrefix) || slices.Contains(known, name) {
			continue
		}
		for _, meant := range known {
			if editDistance(strings.ToUpper(name), meant) <= (len(meant)-len(envPrefix))/4 {
				lines = append(lines, fmt.Sprintf("the environment variable %s is not used; did you mean %s?", name, meant))
				break
			}
		}
	}
	return lines
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1) // row[j] is the distance between the current prefix of a and b[:j]
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		above := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := above
			if a[i] != b[j] {
				replaced++
			}
			above = row[j+1]
			row[j+1] = min(replaced, above+1, row[j]+1)
		}
	}
	return row[len(b)]
}
