// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the commands in docs/http.md work as written, apart from the port.
func TestDocs_CurlCommands(t *testing.T) {
	aged.Exempt(t, "the guide shows the numbers of a new cluster")
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("there is no curl on this machine")
	}
	text, err := os.ReadFile("../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	script := ""
	for i, block := range strings.Split(string(text), "```") {
		if commands, ok := strings.CutPrefix(block, "sh\n"); ok && i%2 == 1 {
			script += commands
		}
	}
	a := serve(t, hawsertest.StartCluster(t, 1, simtest.Alone), 0)
	here := strings.Replace(script, "http://127.0.0.1:7480", a.base, 1)
	if here == script {
		t.Fatal("the page begins with other commands")
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-euc", here).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{`"version":1`, "{\"step\":1}\n{", `"versions":[{`, `"agents":[{`, `"granted":true`, `"lost":[]`} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is not in what the commands print:\n%s", want, out)
		}
	}
}
