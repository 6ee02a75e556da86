// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"os/exec"
	"strings"
	"testing"
)

// bash runs bash in the repository with additional variables, and returns the output.
func bash(t *testing.T, env []string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", args...)
	cmd.Dir = root
	cmd.Env = append(cmd.Environ(), env...)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// Claim: the gate passes only if every step has run and passed. Method: run .ci/check with a make
// that does nothing, and inject a fault before the step "lint", whose lane runs in the background.
func TestCheck_NeedsEveryStep(t *testing.T) {
	for _, test := range []struct{ name, fault, want string }{
		{"no fault", ":", ""},
		{"a step fails", "export CODE=1", "the last lines of each failed step"},
		{"a lane is killed", "kill -9 $BASHPID", "FAILED with code 137: the lane that begins with make lint"},
		{"a lane exits early", "exit 0", "FAILED without a result: make suite NAME=source"},
	} {
		t.Run(test.name, func(t *testing.T) {
			script := `
				make() { return "${CODE:-0}"; }
				nice() { "${@:3}"; }
				echo() {
					if [ "$*" = "== make lint" ]; then ` + test.fault + `; fi
					builtin echo "$@"
				}
				source "$0"`
			output, err := bash(t, []string{"CODE=0"}, "-c", script, ".ci/check")
			if (err == nil) != (test.want == "") || !strings.Contains(output, test.want) {
				t.Errorf("got %v, want the failure %q:\n%s", err, test.want, output)
			}
		})
	}
}

// Claim: make stress pauses a test, and passes only if every run has passed a test.
func TestRepeat(t *testing.T) {
	const untilContinued = `trap 'echo PASS; exit' CONT; while [ $SECONDS -lt 120 ]; do sleep 0.1; done`
	for _, test := range []struct {
		settings, command, want string
		passes                  bool
	}{
		{"COUNT=2", "echo PASS", "run 2 of 2 passed", true},
		{"COUNT=1 PAUSE=1", untilContinued, "run 1 of 1 passed", true},
		{"COUNT=2", "echo PASS; exit 3", "run 1 of 2 failed with code 3", false},
		{"COUNT=2", "echo SKIP", "passed no test", false},
		{"COUNT=0", "echo PASS", "COUNT=0 is invalid", false},
	} {
		env := strings.Fields("TEST_SEED=1 LOAD=0 PAUSE=0 " + test.settings)
		output, err := bash(t, env, "scripts/repeat.sh", "PASS", "bash", "-c", test.command)
		if (err == nil) != test.passes || !strings.Contains(output, test.want) {
			t.Errorf("%s %s: got %v, want %q:\n%s", test.settings, test.command, err, test.want, output)
		}
	}
}
