// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package access stores who may do what: the hashes of tokens, the rules, and
// whether they are enforced. It decides nothing; see cluster/authz.
//
// All of it is one record, which belongs to the cluster and not to its agents.
// The restore of an archive adds to it by the commands of this package. Every
// command is of [table.Level2].
package access
