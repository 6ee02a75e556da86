// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
)

func fenceItems() []Item {
	return []Item{
		&TxnLogMarker{Fences: true},
		&Agent{ID: id("fenced"), Head: 2, Floor: 2, Epoch: 4, Fenced: true},
		&Agent{ID: id("plain"), Head: 2, Floor: 2, Epoch: 4},
	}
}

// Claim: a format 6 archive from an earlier build is still readable. Never regenerate the file.
func TestFences_Golden(t *testing.T) {
	const path = "testdata/golden-6.hawser"
	written, err := writeWork(fenceItems())
	if err == nil && *rewrite {
		err = os.WriteFile(path, written, 0o600)
	}
	golden, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][]byte{written, golden} {
		a := open(t, file)
		got := parsedItems(t, a)
		if !reflect.DeepEqual(got, fenceItems()) {
			t.Errorf("read %+v, want %+v", got, fenceItems())
		}
		if format := a.Header().Format(); format != 6 {
			t.Errorf("format %d, want 6", format)
		}
	}
}

// Claim: a writer puts no fence into format 5, whose readers would reject it.
func TestFences_NeedTheMarker(t *testing.T) {
	items := fenceItems()
	items[0] = &TxnLogMarker{}
	if _, err := writeWork(items); !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("got %v, want corrupt", err)
	}
}
