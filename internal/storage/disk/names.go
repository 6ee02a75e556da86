// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import "regexp"

// Other programs add files to a data directory: macOS adds "._NAME", and a sync program adds
// "NAME (conflicted copy).EXT". The libraries would parse such names as their own, so code that lists
// a directory accepts only the exact forms below.
var (
	segmentName = regexp.MustCompile(`^\d{20}-[0-9a-f]{16}\.wal$`)
	engineName  = regexp.MustCompile(`^(LOCK|\d{6,}\.(sst|blob|log)|(MANIFEST|OPTIONS)-\d{6,}|temporary\.\d{6,}\.dbtmp|` +
		`marker\.manifest\.\d{6,}\.MANIFEST-\d{6,}|marker\.format-version\.\d{6,}\.\d{3})$`)
)

// IsLogSegment reports whether name is the base name of a segment of the Raft log.
func IsLogSegment(name string) bool { return segmentName.MatchString(name) }

// IsEngineFile reports whether name is the base name of a file that the engine creates in a store.
func IsEngineFile(name string) bool { return engineName.MatchString(name) }
