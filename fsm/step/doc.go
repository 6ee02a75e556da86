// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package step keeps the transactions of each agent's running step, from [table.Level11] on. A repeat of
// the step finds their commits, and so commits nothing twice.
//
// An entry is a [table.TxnRecord] under a [table.StepKey]. Package twophase adds the entry when the
// transaction begins, replaces it at the commit, and drops it at an abort. The entries do not depend on
// the transaction log. They end in these ways:
//
//   - The save of the step forgets them all, and the save of a durable step forgets those of its scope.
//   - A rollback drops the commits that it undoes for the agent.
//   - A rollback to a cut replaces them with the commits that the cut has copied.
//   - A delete moves them to the trash, together with the agent.
//   - A partial restore replaces them with the commits that belong to the restored version.
//
// # Keys
//
//	I ns 0 name 0 a start scope call      entry of the step that runs from the version start
//	I ns 0 name 0 c revision scope call   commit that the cut with this revision has copied
//	I ns 0 name 0 m 0 scope 0             mark: the version whose save has forgotten the scope
//
// The agent's [table.Steps] holds start. Each step thereby has a key range of its own, so a scan does not
// have to skip the deleted entries of earlier steps.
package step
