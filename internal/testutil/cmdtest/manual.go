// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// ShellLines returns the lines of a document's shell blocks, with continuations joined and comments
// removed.
func ShellLines(document string) []string {
	var lines []string
	inside, isTranscript := false, false
	for line := range strings.SplitSeq(strings.ReplaceAll(document, "\\\n", " "), "\n") {
		if strings.HasPrefix(line, "```") {
			isTranscript = strings.HasPrefix(line, "```console")
			inside = !inside && (strings.HasPrefix(line, "```sh") || isTranscript)
			continue
		}
		if inside && (!isTranscript || strings.HasPrefix(line, "$ ")) { // a transcript also contains output
			code, _, _ := strings.Cut(line, "  #")
			lines = append(lines, code)
		}
	}
	return lines
}

// shellWord matches one word, which may contain quoted spaces.
var shellWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|[^\s"'])+`)

// DocumentedWords splits a documented command into words, up to a redirection,
// a pipe or an ampersand.
func DocumentedWords(command string) []string {
	var words []string
	for _, word := range shellWord.FindAllString(command, -1) {
		if word == "|" || word == "&" || word == "&&" || strings.HasPrefix(word, ">") || strings.HasPrefix(word, "2>") || strings.HasPrefix(word, "<") {
			break
		}
		if word != "..." {
			words = append(words, strings.Trim(word, `"')`))
		}
	}
	return words
}

// FollowManual follows docs/recovery.md, with node i as the only survivor. It runs the commands of
// steps 3 and 4, and stops and starts the nodes itself, without systemd. It moves the
// survivor's old data to the folder "lost", and checks that saves can be extracted from it. The test's
// package must be two folders below the repository's root.
func (c *Cluster) FollowManual(t *testing.T, i int) {
	t.Helper()
	manual, err := os.ReadFile("../../docs/recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(manual), "\n## 3. ")
	section, _, _ = strings.Cut(section, "\n## 5. ")
	if err := c.KillAll(); err != nil {
		t.Fatal(err)
	}
	last := c.Nodes()[i]
	lines := ShellLines(strings.NewReplacer("sudo hawser ", "", "/var/lib/hawser", last.Dir).Replace(section))
	if len(lines) != 2 {
		t.Fatalf("the manual has %d commands", len(lines))
	}
	var output string
	for step, line := range lines {
		output = c.Want(t, 0, "", DocumentedWords(line)...).Stdout
		if step == 0 && !strings.Contains(output, " --in-place\n") {
			t.Errorf("the output does not suggest the manual's next command:\n%s", output)
		}
		if !strings.Contains(output, "lost: ") {
			t.Errorf("the output does not report what may be lost:\n%s", output)
		}
	}
	_, cluster, _ := strings.Cut(output, "of the new cluster ")
	cluster, _, _ = strings.Cut(cluster, "\n")
	_, old, _ := strings.Cut(output, "The old data is in ")
	old, _, _ = strings.Cut(old, ". Delete")
	lost := filepath.Join(c.Dir, "lost")
	if err := os.Rename(old, lost); err != nil {
		t.Fatal(err)
	}
	c.Want(t, 0, "", "recover", "archive", filepath.Join(t.TempDir(), "lost.hawser"), "--data-dir", lost)
	if err := c.Start(i); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), CommandTimeout)
	defer cancel()
	if err := c.Ready(ctx, i); err != nil {
		t.Fatal(err)
	}
	c.Want(t, 0, "begins now", "state", "save", "newcomer", "--cluster", cluster) // the new cluster accepts writes before the other nodes rejoin
	for j, n := range c.Nodes() {
		if j == i {
			continue
		}
		if err := errors.Join(os.Rename(n.Dir, n.Dir+".old"), c.Start(j)); err != nil {
			t.Fatal(err)
		}
	}
	c.WaitReady(t)
}
