// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
)

// encrypting holds the keys of the fetching nodes. Nil disables encryption.
var encrypting *encryption.Keys

// Claim: a node with encrypted files fetches each byte once from a node without encryption. Method:
// rerun the fetch tests with keys.
func TestFetch_Encrypted(t *testing.T) {
	testutil.Medium(t)
	secrets, err := encryption.ParseSecrets([]byte("hawser-secret-1:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"))
	if err != nil {
		t.Fatal(err)
	}
	if encrypting, err = encryption.Create(disk.OS, t.TempDir(), secrets, false); err != nil {
		t.Fatal(err)
	}
	defer func() { encrypting = nil }()
	t.Run("every chunk", TestFetch_ResumesAtEveryChunk)
	t.Run("every step", TestFetch_SurvivesAKillAtEveryStep)
	t.Run("refuses", TestFetch_RefusesWhatIsNotDeclared)
}
