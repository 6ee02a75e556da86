// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import "time"

// NamespaceSize is the storage usage of a namespace.
type NamespaceSize struct {
	Namespace   string    `json:"namespace"`
	Agents      uint64    `json:"agents"`
	Versions    uint64    `json:"versions"`
	StoredSize  int64     `json:"stored_size" doc:"the bytes stored for live agents"`
	DeletedSize int64     `json:"deleted_size" doc:"the bytes stored for deleted agents that can come back"`
	CountedAt   time.Time `json:"counted_at" doc:"up to a minute ago in a cluster with more than 10000 agents"`
}
