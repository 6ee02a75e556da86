// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"errors"
	"net"
	"time"

	"github.com/hawserdb/hawser"
)

// replacementTimeout is the time that an operator has to restore an archive into the new cluster.
const replacementPatience = 15 * time.Second

const replacedText = `the cluster was replaced ("hawser dev" keeps nothing without --data-dir)`

// replacement detects that a cluster on this machine was permanently replaced. A program waits
// indefinitely for a cluster on other machines, because restoring that cluster may take hours.
type replacement struct{ since time.Time }

// isFinal takes the error of each attempt, and reports whether the program should end.
func (r *replacement) isFinal(err error) bool {
	switch {
	case !isReplaced(err):
		r.since = time.Time{}
		return false
	case r.since.IsZero():
		r.since = time.Now()
	}
	return time.Since(r.since) >= replacementPatience
}

// isReplaced reports whether err indicates that an endpoint on this machine belongs to another
// cluster, and that the client has no other endpoint left.
func isReplaced(err error) bool {
	e, ok := errors.AsType[*hawser.Error](err)
	if !ok || e.Code != hawser.CodeWrongCluster {
		return false
	}
	host, _, _ := net.SplitHostPort(e.Key)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
