// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/warning"
)

// checkInbox reports the pending messages that undone saves have sent, and the archive's pending
// messages that the inbox lacks.
func (a *agentCheck) checkInbox(ctx context.Context) error {
	missing := maps.Clone(a.Archived.Pending)
	var stay []uint64
	limit := 0
	if a.cut != nil { // the node withdraws the messages of undone saves
		limit = 1
	}
	for m, err := range a.Client.Agent(a.Name).Messages(ctx, client.Limit(limit)) {
		if errors.Is(err, hawser.ErrNotFound) {
			break
		}
		if err != nil {
			return err
		}
		a.hasMessages = true
		if missing[m.Number] == m.SentAt.UnixNano() { // two clusters can use one number for different messages
			delete(missing, m.Number)
		}
		if number, isTarget := a.returnsTo[m.From.Agent.Name]; isTarget && m.From.Number > number {
			stay = append(stay, m.Number)
		}
	}
	if len(stay) > 0 && a.cut == nil {
		text := fmt.Sprintf(`its inbox keeps messages from saves that are undone (%d), which their senders may send again; see "hawser message list" and "hawser message drop"`, len(stay))
		a.add(warning.MessagesStay, text).Messages = limited(stay)
	}
	if len(missing) > 0 {
		count := "1 pending message"
		if len(missing) > 1 {
			count = fmt.Sprintf("%d pending messages", len(missing))
		}
		text := "the restore omits " + count + ` of the archive; see "hawser snapshot message list", and send again what the agent needs`
		a.add(warning.MessagesLost, text).Messages = limited(slices.Sorted(maps.Keys(missing)))
	}
	return nil
}
