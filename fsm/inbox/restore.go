// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import "github.com/hawserdb/hawser"

// SkipNumbers gives an agent's new messages numbers above last, and reports whether that has changed
// the inbox.
func (c Inboxes) SkipNumbers(id hawser.AgentID, last uint64) (bool, error) {
	box, err := c.inbox(id)
	if err != nil || box.last >= last {
		return false, err
	}
	box.last = last
	if box.count == 0 {
		box.first = last + 1
	}
	c.putInbox(id, box)
	return true, nil
}
