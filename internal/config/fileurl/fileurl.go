// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fileurl distinguishes the URL of a folder from the addresses of a cluster.
package fileurl

import (
	"regexp"

	"github.com/hawserdb/hawser/internal/config"
)

var (
	scheme = regexp.MustCompile(`^(?i)file:`)
	// hostNamedFile matches addresses that begin with a port of a host named "file".
	hostNamedFile = regexp.MustCompile(`^(?i)file:\d+/?(,|$)`)
)

// Is reports whether text is the URL of a folder. Surrounding quotes and white space are ignored.
func Is(text string) bool {
	text = config.Text(text)
	return scheme.MatchString(text) && !hostNamedFile.MatchString(text)
}
