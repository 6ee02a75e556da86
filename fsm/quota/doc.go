// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package quota keeps the limits of identities and namespaces, and enforces the storage limits of
// namespaces. The nodes enforce the other limits; see package cluster/ratelimit.
//
// The machine counts a namespace's usage only if the namespace has a limit. The first limit starts
// a count, and [Count] continues it, a few agents at a time in name order. Whenever the record of
// an already counted agent is written, the same entry updates the sums. The limits apply once all
// agents are counted. Restoring an archive restarts the counts.
//
// [Check] refuses a version that would exceed a limit with hawser.ErrStorageFull. A vote in a
// transaction is checked only when it is cast, and a rollback to a cut is never checked, because a
// decision must be carried out. So a namespace can have a little more than its limit.
package quota
