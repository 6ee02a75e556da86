// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the commands in docs/access.md work. They take three nodes from open access to least
// privilege, and show who may read an agent and who deleted a version. Certificate renewal as in
// docs/keys.md works too. Method: bash runs the section "Three nodes by hand" of
// docs/operations.md and then the guide, on free ports. A line that ends with "# refused" must
// fail.
func TestGuide_FromOpenToLeastRights(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	guide, err := os.ReadFile("../../docs/access.md")
	if err != nil {
		t.Fatal(err)
	}
	script := bashOf(t, operations(t, "Three nodes by hand")) + bashOf(t, string(guide)) + bashOf(t, operations(t, "Renew certificates")) +
		"until grep -q 'new clients get the new certificate' n1.log; do sleep 0.1; done\n"
	if n := strings.Count(script, "\nhawser "); n < 25 {
		t.Fatalf("the pages have %d commands", n)
	}
	output := strings.Join(strings.Fields(runBash(t, dir, onFreePorts(t, script))), " ")
	for _, want := range []string{
		"bob operate default/ ci-runner write default/crew dashboard read (the whole cluster) yes:", // the identities that may read crew/a
		"yes: ci-runner has the role write for default/crew",
		"remove versions crew/a@7 done",
		"recovered admin (the whole cluster)",
	} {
		if !strings.Contains(output, want) {
			t.Errorf("the answers lack %q:\n%s", want, output)
		}
	}
}

// Claim: the commands of the manual perform a rolling restart, rotate the secret, add and
// remove nodes, move the cluster to another machine, replace a lost disk and inspect disk usage,
// without losing state. Method: bash runs them in order, on other ports.
func TestGuide_LifeOfACluster(t *testing.T) {
	t.Parallel()
	script := bashOf(t, operations(t, "Three nodes by hand")) + "echo kept | hawser state save crew/a\n"
	for _, title := range []string{"Restart and upgrade", "Rotate the cluster secret", "Add a node", "Remove a node", "Move to other machines", "Replace a node", "Full disks"} {
		section := operations(t, title)
		if !strings.HasPrefix(section, "\n```sh\n") {
			t.Errorf("%q does not begin with its commands", title)
		}
		script += "echo '" + title + "' >&2\n" + bashOf(t, section)
	}
	output := runBash(t, t.TempDir(), onFreePorts(t, script+"echo END\nhawser cluster members\nhawser state restore crew/a\n"))
	_, members, _ := strings.Cut(output, "\nEND\n")
	for _, want := range []string{`n2 .* voter`, `n3 .* standby`, `n5 .* voter`, `kept`} {
		if !regexp.MustCompile(`(?m)^` + want).MatchString(members) {
			t.Errorf("the end lacks %q:\n%s", want, output)
		}
	}
	if regexp.MustCompile(`(?m)^n[14] `).MatchString(members) {
		t.Errorf("a node that was removed is a member:\n%s", output)
	}
}

// operations returns a section of one of the guides for operators, without its title.
func operations(t *testing.T, title string) string {
	t.Helper()
	for _, file := range []string{"../../docs/operations.md", "../../docs/keys.md", "../../docs/troubleshooting.md"} {
		page, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, section, found := strings.Cut(string(page), "\n## "+title+"\n"); found {
			section, _, _ = strings.Cut(section, "\n## ")
			return section
		}
	}
	t.Fatalf("the manual has no section %q", title)
	return ""
}

// refusedLine matches a command in a documentation page that ends with the comment "# refused".
var refusedLine = regexp.MustCompile(`(?m)^(.*\S) +# refused$`)

// bashOf returns the commands of a document as a script that stops at the first failure. In a
// command "revoke ID", it replaces ID with the first ID that "hawser token list" has printed.
func bashOf(t *testing.T, document string) string {
	t.Helper()
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(document, -1) {
		script.WriteString(block[1])
	}
	text := refusedLine.ReplaceAllString(script.String(), "if $1; then echo \"it was not refused\" >&2; exit 1; fi")
	text = regexp.MustCompile(`(?m)^(hawser token list [^#\n]*).*$`).ReplaceAllString(text, "$1 | tee list")
	return strings.ReplaceAll(text, "revoke ID\n", "revoke \"$(sed -n '2s/ .*//p' list)\"\n")
}

// onFreePorts replaces 7420 and the following ports with free ports.
func onFreePorts(t *testing.T, script string) string {
	t.Helper()
	const first = 7420
	offsets := []int{0, 1, 2, 10, 11, 12, 20, 21, 22, 30, 31, 32, 40, 41, 42, 60, 70, 80, 90, 100}
	for range 20 {
		ports, err := freeport.Take(offsets[len(offsets)-1] + 1)
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(offsets, func(offset int) bool { return !slices.Contains(ports, ports[0]+offset) }) {
			continue
		}
		return regexp.MustCompile(`\b7[45]\d\d\b`).ReplaceAllStringFunc(script, func(port string) string {
			n, _ := strconv.Atoi(port)
			return strconv.Itoa(ports[0] + n - first)
		})
	}
	t.Fatal("no free ports in a row")
	return ""
}

// runBash runs a script in dir, with the built program, and returns what it wrote to stdout.
func runBash(t *testing.T, dir, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*cmdtest.CommandTimeout)
	defer cancel()
	script = "set -e\ntrap 'kill $(jobs -p) 2>/dev/null; wait' EXIT\n" + script
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "HAWSER_TIMEOUT="+cmdtest.CommandTimeout.String(),
		"PATH="+filepath.Dir(cmdtest.Program(t))+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets the script stop its nodes
	cmd.WaitDelay = 30 * time.Second
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\nstdout: %s\nstderr: %s", err, stdout.String(), stderr.String())
	}
	return stdout.String()
}
