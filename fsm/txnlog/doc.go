// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package txnlog stores the transaction log of each namespace, from [table.Level7] on.
//
// The log has an entry for every decision, which the deciding command writes. It also records the
// rollbacks of participants, because they determine whether a commit is still in effect.
//
// [Trim] removes the items that are older than the namespace's retention time. Above the size limit
// it also removes the oldest entries that are not protected. Rollbacks and the commits that must not
// be repeated are protected. A rollback is younger than the commits that it undoes, so it outlives them.
//
// From [table.Level11] on, a transaction may have no record, so only its entry keeps a retry from committing
// again. Trim stops at such an entry until its deadline. A log can therefore exceed its limits by the decisions
// of ten minutes, which is the max timeout of a transaction.
//
// # Keys
//
//	N ns                        [Header]
//	X ns 0 position             entry: a [table.TxnRecord]
//	X ns 0 position name        [Rollback]
//	Y ns 0 a name 0 position    entries of an agent
//	Y ns 0 b txn                position of the newest abort with an ID
//	Y ns 0 c txn                position of the newest commit with an ID
//	Y ns 0 r name 0 ^number     rollbacks of an agent, newest first
//	Y ns 0 u position           unprotected entries
//
// The keys with the prefix Y are derived from those with the prefix X. See [Position] for the order.
package txnlog
