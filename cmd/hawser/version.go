// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// releaseVersion is the version of the program and of all packages. After a change, run
// `make generate NAME=version`, which copies it to the manifests.
const releaseVersion = "0.10.0"

// The Makefile and the packaging scripts set these with -X, for builds without version control
// information.
var stampedCommit, stampedDate string

func versionCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version of this program",
		Description: "Example:\n   hawser version",
		Action: func(c *cli.Context) error {
			b := currentBuild()
			view := struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
				Commit  string `json:"commit,omitempty"`
				Date    string `json:"date,omitempty"`
			}{b.version, runtime.Version(), runtime.GOOS, runtime.GOARCH, b.commit, b.date}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(view)
			}
			text := fmt.Sprintf("hawser %s %s %s/%s", view.Version, view.Go, view.OS, view.Arch)
			if b.commit != "" {
				text += fmt.Sprintf(" commit %s of %s", b.commit, b.date)
			}
			return env.Printf("%s\n", text)
		},
	}
}

// buildInfo identifies the sources of a build. commit and date are empty if they are unknown.
type buildInfo struct{ version, commit, date string }

func currentBuild() buildInfo {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return newBuildInfo(info, stampedCommit, stampedDate)
}

// pseudoVersion matches the version that the go command gives to an untagged commit. It ends with
// the commit's time and hash.
var pseudoVersion = regexp.MustCompile(`[-.](\d{4})(\d\d)(\d\d)\d{6}-([0-9a-f]{12})(\+dirty)?$`)

func newBuildInfo(info *debug.BuildInfo, commit, date string) buildInfo {
	b := buildInfo{version: releaseVersion, commit: commit, date: date}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.commit = cmp.Or(b.commit, s.Value[:min(8, len(s.Value))])
		case "vcs.time":
			b.date = cmp.Or(b.date, s.Value[:min(len("2006-01-02"), len(s.Value))])
		}
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil {
		b.commit, b.date = cmp.Or(b.commit, m[4][:8]), cmp.Or(b.date, m[1]+"-"+m[2]+"-"+m[3])
	}
	return b
}

// short returns the version that a node advertises to its peers, in at most 32 bytes.
func (b buildInfo) short() string {
	if b.commit == "" {
		return b.version
	}
	return b.version + "+" + b.commit + "." + b.date
}
