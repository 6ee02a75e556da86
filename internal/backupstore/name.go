// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"fmt"
	"strings"
	"time"
)

const (
	timeLayout = "20060102T150405Z"
	extension  = ".hawser"
)

// ClusterOf returns the short form of a cluster ID that archive names use.
func ClusterOf(id [16]byte) string { return fmt.Sprintf("%x", id[:4]) }

// Name returns the name of an archive started at the given time, such as
// 20261220T180000Z-3f2a9c1d.hawser.
func Name(cluster string, at time.Time) string {
	return at.UTC().Format(timeLayout) + "-" + cluster + extension
}

// parse splits a name produced by [Name], and reports whether name has that form.
func parse(name string) (cluster string, at time.Time, ok bool) {
	stamp, rest, _ := strings.Cut(name, "-")
	cluster, _ = strings.CutSuffix(rest, extension)
	at, err := time.Parse(timeLayout, stamp)
	ok = err == nil && len(cluster) == 8 && strings.Trim(cluster, "0123456789abcdef") == "" && Name(cluster, at) == name
	return cluster, at, ok
}
