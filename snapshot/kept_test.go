// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
)

func keptItems() []Item {
	m := hawser.Message{Agent: id("a"), Number: 1, Revision: 2, SentAt: testHeader.CreatedAt, From: hawser.VersionRef{Agent: id("b"), Number: 1}, Payload: []byte("hi")}
	return []Item{
		&KeptInboxes{Agent: id("a"), Cuts: []KeptInbox{{Cut: 3, Count: 1, Bytes: 2, Received: true}, {Cut: 4, Omitted: true, Sent: true}}},
		&KeptMessage{Cut: 3, Message: Message{m}},
	}
}

// Claim: the messages of cuts survive a round trip, and enter no archive of an earlier format.
func TestKept_Items(t *testing.T) {
	for _, item := range append(keptItems(), &Inbox{ID: id("a"), Last: 1, Reset: 5}) {
		if got, err := ParseItem(AppendItem(nil, item)); err != nil || !reflect.DeepEqual(got, item) {
			t.Errorf("%+v became %+v, %v", item, got, err)
		}
		if _, err := writeWork([]Item{item}); !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("%T without the marker: %v", item, err)
		}
		if _, err := writeWork([]Item{WithoutTxnLog(item)}); err != nil {
			t.Errorf("%T in an earlier format: %v", item, err)
		}
	}
}
