// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package doctorcmd implements "hawser doctor". It queries every node, checks tokens, agents
// and backups, and reports each finding with suggested commands. kinds.go lists the kinds of
// findings.
package doctorcmd
