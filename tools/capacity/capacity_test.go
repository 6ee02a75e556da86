// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var write = flag.Bool("write", false, "write the tables of the page")

// Claim: docs/performance.md contains the tables that the model computes, each between two markers.
func TestPage(t *testing.T) {
	const path = "../../docs/performance.md"
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := string(old)
	for name, table := range Tables() {
		begin, end := fmt.Sprintf("<!-- %s -->\n\n", name), fmt.Sprintf("\n<!-- end of %s -->", name)
		before, rest, found := strings.Cut(page, begin)
		_, after, ended := strings.Cut(rest, end)
		if !found || !ended {
			t.Fatalf("%s has no marks of the table %q", path, name)
		}
		page = before + begin + table + end + after
	}
	switch {
	case *write:
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	case page != string(old):
		t.Errorf("%s is not what the model says: make generate NAME=costs", path)
	}
}

// Claim: overhead matches the recorded costs of the log and the store.
func TestOverhead(t *testing.T) {
	for _, part := range []struct {
		path, name string
		times      int // the number of times that each byte is written
	}{
		{"../../cluster/consensus/testdata/costs.txt", "entry of 1 KiB, bytes: ", 2}, // each byte is written twice, because the log file is first filled with zeros
		{"../../fsm/testdata/costs.txt", "save of 1 KiB, bytes of the engine: ", 1},
	} {
		text, err := os.ReadFile(part.path)
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(text), part.name)
		var bytes int
		if _, err := fmt.Sscan(rest, &bytes); err != nil {
			t.Fatalf("%s: %q: %v", part.path, part.name, err)
		}
		if more := bytes/part.times - 1024; more < overhead*3/4 || more > overhead*5/4 {
			t.Errorf("%s%d, the model counts %d more than 1 KiB, %d times", part.name, bytes, overhead, part.times)
		}
	}
}
