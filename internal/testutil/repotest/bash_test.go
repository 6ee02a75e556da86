// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"regexp"
	"strings"
	"testing"
)

// newerBash matches common features that bash 3.2 lacks.
var newerBash = regexp.MustCompile(strings.Join([]string{
	`\$\{\w+\[-\d+\]`,             // a negative index
	`\$\{\w+(,,?|\^\^?|@\w)\}`,    // a conversion
	`\b(declare|local) -\w*[Agn]`, // an associative array, a global or a reference
	`\b(mapfile|readarray|coproc|globstar|inherit_errexit|BASHPID|EPOCHSECONDS|wait -n)\b`,
	`\[\[ -v | \|& |&>>`,
}, "|"))

// Claim: the Makefile and its scripts avoid the common features that the bash of macOS lacks.
func TestScripts_NeedNoNewerBash(t *testing.T) {
	t.Chdir(root)
	t.Chdir("scripts")
	for _, file := range append(tree(t, ".sh"), "../Makefile") {
		for _, feature := range newerBash.FindAllString(read(t, file), -1) {
			t.Errorf("scripts/%s uses %q, which bash 3.2 of macOS lacks", file, feature)
		}
	}
}

// Claim: newerBash distinguishes newer features from similar code for bash 3.2.
func TestScripts_BashCheckerFindsFaults(t *testing.T) {
	for code, want := range map[string]bool{
		`echo "${list[-1]}"`:              true,
		`echo "${name,,}"`:                true,
		`local -A seen`:                   true,
		`mapfile -t lines`:                true,
		`make |& tee log`:                 true,
		`echo "${list[@]}" "${count:-1}"`: false,
		`declare -F job`:                  false,
	} {
		if got := newerBash.MatchString(code); got != want {
			t.Errorf("%s: got a match: %v, want %v", code, got, want)
		}
	}
}
