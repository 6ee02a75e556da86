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
)

// These are set by `make build` and `make packages`, for builds in which the go command
// does not look at git. stampedVersion is empty for a commit without a tag.
var stampedVersion, stampedCommit, stampedDate string

func (p *program) version() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version of this program",
		Description: "Example:\n   hawser version",
		Action: func(c *cli.Context) error {
			b := thisBuild()
			view := struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
				Commit  string `json:"commit,omitempty"`
				Date    string `json:"date,omitempty"`
			}{b.version, runtime.Version(), runtime.GOOS, runtime.GOARCH, b.commit, b.date}
			if wantsJSON(c) {
				return p.writeJSON(view)
			}
			text := fmt.Sprintf("hawser %s %s %s/%s", view.Version, view.Go, view.OS, view.Arch)
			if b.commit != "" {
				text += fmt.Sprintf(" commit %s of %s", b.commit, b.date)
			}
			return p.printf("%s\n", text)
		},
	}
}

// sources says from which sources a program was built. Commit and date are empty where
// nobody stamped them.
type sources struct{ version, commit, date string }

func thisBuild() sources {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	info.Main.Version = cmp.Or(stampedVersion, info.Main.Version)
	return buildOf(info, stampedCommit, stampedDate)
}

// pseudoVersion is what the go command calls a commit without a tag: its time and hash
// stand at the end.
var pseudoVersion = regexp.MustCompile(`[-.](\d{4})(\d\d)(\d\d)\d{6}-([0-9a-f]{12})(\+dirty)?$`)

func buildOf(info *debug.BuildInfo, commit, date string) sources {
	b := sources{version: info.Main.Version, commit: commit, date: date}
	if b.version == "" || b.version == "(devel)" {
		b.version = "devel"
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.commit = cmp.Or(b.commit, s.Value[:min(8, len(s.Value))])
		case "vcs.time":
			b.date = cmp.Or(b.date, s.Value[:min(len("2006-01-02"), len(s.Value))])
		}
	}
	if m := pseudoVersion.FindStringSubmatch(b.version); m != nil {
		b.commit, b.date = cmp.Or(b.commit, m[4][:8]), cmp.Or(b.date, m[1]+"-"+m[2]+"-"+m[3])
	}
	return b
}

// short is what a node tells the others of itself, in at most 32 bytes.
func (b sources) short() string {
	if b.commit == "" {
		return b.version
	}
	version := b.version
	if pseudoVersion.MatchString(version) {
		version = "devel"
	}
	return version + "+" + b.commit + "." + b.date
}
