// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: without a log, the decisions are those of the current and the remembered transactions, oldest
// first. A lookup finds the newest use of an id.
func TestView_TxnsWithoutLog(t *testing.T) {
	id := hawser.TxnID{Namespace: "default", ID: "pay"}
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file, snapshot.Header{CreatedAt: time.Unix(1e9, 0), Work: true})
	for _, item := range []*snapshot.Transaction{
		{ID: hawser.TxnID{Namespace: "default", ID: "open"}, State: hawser.TxnPending, BegunAt: 9},
		{ID: id, State: hawser.TxnAborted, BegunAt: 7, DecidedAt: 8},
		{ID: hawser.TxnID{Namespace: "other", ID: "pay"}, State: hawser.TxnCommitted, BegunAt: 10, DecidedAt: 11},
		{ID: id, Past: true, State: hawser.TxnCommitted, BegunAt: 3, DecidedAt: 4},
		{ID: hawser.TxnID{Namespace: "default", ID: "old"}, Past: true, State: hawser.TxnCommitted, BegunAt: 1, DecidedAt: 2},
	} {
		err = errors.Join(err, w.Append(item))
	}
	err = errors.Join(err, w.Close())
	a, openErr := snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	var listed, shown []hawser.Revision
	for entry, err := range Of(a).TxnLog(t.Context(), "default", TxnFilter{}) {
		newest, showErr := Of(a).Txn(t.Context(), entry.ID)
		if err := errors.Join(err, showErr); err != nil {
			t.Fatal(err)
		}
		listed, shown = append(listed, entry.Revision), append(shown, newest.Revision)
	}
	if !slices.Equal(listed, []hawser.Revision{2, 4, 8}) || !slices.Equal(shown, []hawser.Revision{2, 8, 8}) {
		t.Errorf("listed the revisions %v, and showed %v", listed, shown)
	}
}
