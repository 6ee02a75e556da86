// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the commands save and find a label whatever characters its key and value contain, and "%" is
// literal in --label. The command that resends a dropped message keeps a key that contains "=".
func TestLabels_AcceptEveryCharacter(t *testing.T) {
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	pairs := [][2]string{{"a=b", "c"}, {"a", "b=c"}, {"a%3Db", "c"}, {"a", "100%"}, {"a=%", "%3D"}, {" ä=+, ", " c+d, e=f "}}
	for _, pair := range pairs {
		label := cmdutil.LabelArguments(pair[0], pair[1])
		if got := o.run(strings.NewReader("{}"), append([]string{"state", "save", "a"}, label...)...); got.Code != cmdutil.ExitOK {
			t.Fatalf("save with %q: %s", label, got.Stderr)
		}
	}
	for _, pair := range pairs {
		label := cmdutil.LabelArguments(pair[0], pair[1])
		got := o.run(strings.NewReader(""), append([]string{"state", "versions", "a", "-o", "json"}, label...)...)
		if found := cmdtest.Decode[[]struct{ Labels map[string]string }](t, got.Stdout); len(found) != 1 || !maps.Equal(found[0].Labels, map[string]string{pair[0]: pair[1]}) {
			t.Errorf("%q lists %s, want one version with the label %q", label, got.Stdout, pair)
		}
	}
	o.types(cmdutil.ExitUsage, "", "state versions a --encoded-label a=100%", "write % as %25")
	o.types(cmdutil.ExitUsage, "", "state versions a --label a=1 --encoded-label %61=2", `the key "a" is given twice`)
	o.types(cmdutil.ExitOK, "hello", "message send a --encoded-label id%3D%3D=7")
	o.types(cmdutil.ExitOK, "", aged.Expand("message drop a <m1> -f ")+filepath.Join(t.TempDir(), "kept"), "--encoded-label", "id%3D%3D=7")
}
