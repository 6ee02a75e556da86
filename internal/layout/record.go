// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"crypto/sha256"
	"fmt"

	"github.com/hawserdb/hawser"
)

// RecordPrefix is the name prefix of the agents that store recovery records.
const RecordPrefix = "recovery/"

// RecordName returns the name of the agent that stores the recovery record of the named agent. A name
// that is too long for the prefix is replaced by its SHA-256 hash.
func RecordName(name string) string {
	if full := RecordPrefix + name; len(full) <= hawser.MaxAgentName {
		return full
	}
	return fmt.Sprintf("%s~%x", RecordPrefix, sha256.Sum256([]byte(name)))
}

// IsQuarantine reports whether the labels of a recovery record put its agent in quarantine. Like
// [RecordName], it is part of a replicated rule, and must not change.
func IsQuarantine(labels map[string]string) bool { return labels["action"] == "quarantine" }
