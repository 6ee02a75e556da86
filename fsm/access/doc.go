// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package access stores the access control data: token hashes, rules, and whether the rules are
// enforced. It makes no authorization decisions; see cluster/authz.
//
// The data is a single record, which belongs to the cluster and not to its agents. Restoring an
// archive adds to it through this package's commands. All commands were added in [table.Level2].
package access
