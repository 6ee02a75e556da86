// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import "github.com/hawserdb/hawser/fsm/table"

// Claims provides access to leases, holders and waiters, in a batch with its pending changes or in
// a view.
type Claims struct{ *table.Tx }
