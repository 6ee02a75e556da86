// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"runtime/debug"
	"testing"

	"github.com/hawserdb/hawser/gossip"
)

// Claim: every kind of build reports the release version, with its commit and date if they are
// known, and the short form fits into a gossip message.
func TestVersion_KnowsCommitAndDate(t *testing.T) {
	const v = releaseVersion
	module := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}, Settings: settings}
	}
	git := []debug.BuildSetting{{Key: "vcs.revision", Value: "4d792ae08a0946425d49"}, {Key: "vcs.time", Value: "2026-12-19T21:00:00Z"}}
	for name, tc := range map[string]struct {
		info         *debug.BuildInfo
		commit, date string
		want         buildInfo
		short        string
	}{
		"make build":           {module("(devel)"), "4d792ae0-dirty", "2026-12-19", buildInfo{v, "4d792ae0-dirty", "2026-12-19"}, v + "+4d792ae0-dirty.2026-12-19"},
		"go build":             {module("", git...), "", "", buildInfo{v, "4d792ae0", "2026-12-19"}, v + "+4d792ae0.2026-12-19"},
		"go install, commit":   {module("v0.0.0-20261219210000-4d792ae08a09"), "", "", buildInfo{v, "4d792ae0", "2026-12-19"}, v + "+4d792ae0.2026-12-19"},
		"go install, tag":      {module("v" + v), "", "", buildInfo{v, "", ""}, v},
		"go build without git": {module("(devel)"), "", "", buildInfo{v, "", ""}, v},
	} {
		got := newBuildInfo(tc.info, tc.commit, tc.date)
		if got != tc.want || got.short() != tc.short || len(got.short()) > gossip.MaxVersion {
			t.Errorf("%s: %+v, short %q", name, got, got.short())
		}
	}
}
