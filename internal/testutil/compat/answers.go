// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"encoding/json"
	"strings"
	"testing"
)

// Answer records what a released program printed for one command, run on that release's data.
type Answer struct {
	Command string `json:"command"`
	// Archived is true if the command must print the same output on a cluster that was restored
	// from the release's archive.
	Archived bool `json:"archived"`
	// Printed is a result of [ParseOutput].
	Printed any `json:"printed"`
}

// WriteAnswers stores answers for the release that the tests are recording.
func WriteAnswers(t testing.TB, name string, answers []Answer) {
	t.Helper()
	text, err := json.MarshalIndent(answers, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	Write(t, name, append(text, '\n'))
}

// CheckAnswers fails the test for each answer that differs from the output of run, which returns a
// result of [ParseOutput]. On a restored cluster, it checks only the archived answers.
func CheckAnswers(t testing.TB, answers []Answer, isRestored bool, run func(command string) any) {
	t.Helper()
	for _, a := range answers {
		if isRestored && !a.Archived {
			continue
		}
		if got := run(a.Command); !contains(got, a.Printed, isRestored) {
			t.Errorf("hawser %s printed\n%v\nand the release printed\n%v", a.Command, got, a.Printed)
		}
	}
}

// ParseOutput returns the JSON values in a command's output, or else its text.
func ParseOutput(output string) any {
	values := []any{}
	for dec := json.NewDecoder(strings.NewReader(output)); dec.More(); {
		var value any
		if dec.Decode(&value) != nil {
			return output
		}
		values = append(values, value)
	}
	return values
}

// contains reports whether the current JSON value contains everything in the JSON value that a release
// printed. The current value may have more keys. If isRestored is true, the current value may lack
// the one flag that archives do not preserve (see docs/reference/backup.md).
func contains(now, was any, isRestored bool) bool {
	switch was := was.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for key := range was {
			isExempt := isRestored && key == "moved_messages"
			ok = ok && (isExempt || contains(now[key], was[key], isRestored))
		}
		return ok
	case []any:
		now, ok := now.([]any)
		ok = ok && len(now) == len(was)
		for i := range was {
			ok = ok && contains(now[i], was[i], isRestored)
		}
		return ok
	}
	return now == was
}
