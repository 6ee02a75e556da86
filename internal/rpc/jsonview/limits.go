// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import "github.com/hawserdb/hawser/client"

// LimitValues holds limits or the usage counted against them, in a request or response.
type LimitValues struct {
	Bytes    uint64 `json:"bytes" doc:"what the versions of the namespace may store"`
	Agents   uint64 `json:"agents" doc:"how many agents it may have"`
	Versions uint64 `json:"versions" doc:"how many versions they may have together"`
	Requests uint64 `json:"requests" doc:"calls that a node takes in a second"`
	Traffic  uint64 `json:"traffic" doc:"bytes that a node moves in a second"`
	Streams  uint64 `json:"streams" doc:"streams that a node keeps open"`
	Saves    uint64 `json:"saves" doc:"saves a second of each agent"`
}

// Limited is a namespace or an identity with its limits.
type Limited struct {
	Namespace string      `json:"namespace,omitempty"`
	Identity  string      `json:"identity,omitempty"`
	Limits    LimitValues `json:"limits" doc:"0 is no limit"`
	Used      LimitValues `json:"used" doc:"what the namespace has stored, where that is limited"`
	Counting  bool        `json:"counting" doc:"whether that is still being counted, and not limited yet"`
}

// OfLimited returns the view of a namespace or an identity.
func OfLimited(l client.Limited) Limited {
	return Limited{l.Namespace, l.Identity, LimitValues(l.Limits), LimitValues(l.Used), l.Counting}
}
