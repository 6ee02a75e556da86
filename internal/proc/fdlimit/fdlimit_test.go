// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fdlimit

import "testing"

// For any limit, clients leave the node the descriptors it needs, and some clients are always
// allowed.
func TestClients_LeaveTheNodeItsFiles(t *testing.T) {
	for limit := 64; limit < 1<<20; limit += 61 {
		clients := Clients(limit)
		if clients < minClients {
			t.Fatalf("limit %d: only %d clients", limit, clients)
		}
		if own := limit - clients; clients > minClients && own < Tables(limit)+HTTP(limit)+reserved {
			t.Fatalf("limit %d: %d clients leave the node %d files", limit, clients, own)
		}
	}
	if clients := Clients(1024); clients < 200 {
		t.Errorf("with the usual limit of 1,024 files only %d clients get in", clients)
	}
	if Limit() < 64 {
		t.Errorf("this process may open %d files", Limit())
	}
}
