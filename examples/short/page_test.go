// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package short

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var write = flag.Bool("page.write", false, "write README.md anew")

// systems lists the examples' directories, in the order of README.md.
var systems = []string{"state", "calls", "health", "anomalies", "registry", "transactions", "recovery"}

// languages lists the file name of the program for each language.
var languages = []struct{ name, file string }{{"go", "main.go"}, {"python", "main.py"}}

// Claim: README.md contains the current text of each program, and no program exceeds 60 lines.
func TestPage(t *testing.T) {
	const file = "README.md"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(page), "\n## ")
	var want strings.Builder
	want.WriteString(head)
	for _, system := range systems {
		fmt.Fprintf(&want, "\n## %s%s\n", strings.ToUpper(system[:1]), system[1:])
		for _, l := range languages {
			text, err := os.ReadFile(filepath.Join(system, l.file))
			if err != nil {
				t.Fatal(err)
			}
			if lines := strings.Count(string(text), "\n"); lines > 60 {
				t.Errorf("%s/%s has %d lines", system, l.file, lines)
			}
			_, program, _ := strings.Cut(string(text), "\n\n") // skip the licence header
			fmt.Fprintf(&want, "\n```%s\n%s```\n", l.name, program)
		}
	}
	if *write {
		if err := os.WriteFile(file, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want.String() {
		t.Errorf("%s is not what the programs are: go test ./examples/short -run TestPage -args -page.write", file)
	}
}
