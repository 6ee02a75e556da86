// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
)

// testKeys encrypt the logs that tests open. If it is nil, they are not encrypted.
var testKeys *encryption.Keys

// withKeys enables log encryption for a test.
func withKeys(t *testing.T) {
	t.Helper()
	secrets, err := encryption.ParseSecrets([]byte("hawser-secret-1:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"))
	if err != nil {
		t.Fatal(err)
	}
	if testKeys, err = encryption.Create(disk.OS, t.TempDir(), secrets, false); err != nil {
		t.Fatal(err)
	}
	kinds := logKinds
	logKinds = []string{LogWAL} // the other one cannot be encrypted
	t.Cleanup(func() { testKeys, logKinds = nil, kinds })
}

// Claim: an encrypted log gives the same guarantees as an unencrypted one. Method: run the tests of
// those guarantees with keys.
func TestEncryptedLog_KeepsPlainLogGuarantees(t *testing.T) {
	testutil.Medium(t)
	withKeys(t)
	for name, test := range map[string]func(*testing.T){
		"round trip":         TestLogStore_RoundTrip,
		"suffix deletion":    TestLogStore_ReadableAfterSuffixDeletionAndRestart,
		"refuses":            TestLogStore_RefusesToDeleteRequiredEntries,
		"verifies":           TestLogStore_VerifiesBeforeStoring,
		"first failure":      TestLogStore_NothingAfterTheFirstFailure,
		"leaks nothing":      TestLogStore_FailedOpenLeaksNothing,
		"crash in a file":    TestLogStore_CrashWhileAFileIsFilled,
		"deletes at a file":  TestLogStore_DeletesRightAfterAFileWasFilled,
		"refused calls":      TestLogStore_RefusedCallsAreNoDamage,
		"full disk":          TestLogStore_FullDiskWhileAFileIsFilled,
		"failed read":        TestLogStore_FailedReadIsNoDamage,
		"damage":             TestDamage,
		"replicas":           TestReplica_ElectReplicateFailOverReplay,
		"fetches the state":  TestReplica_FarBehindFollowerFetchesTheState,
		"sends the state":    TestReplica_SendsItsStateToAReleasedNode,
		"crash after a swap": TestReplica_CrashBetweenSwapAndReset,
	} {
		t.Run(name, test)
	}
}

// Claim: closing an encrypted file releases its unused preallocated space.
func TestEncryptedLog_ReleasesSpace(t *testing.T) {
	withKeys(t)
	c := logConfig(t, t.TempDir(), LogWAL)
	l := mustOpenLog(t, c)
	l.store(t, entries(1, 3, 1, 100))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(c.Dir, "wal", "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files of the log: %v (%v)", files, err)
	}
	if info, err := os.Stat(files[0]); err != nil || info.Size() > 4<<10 {
		t.Errorf("3 entries of 100 bytes take %d (%v)", info.Size(), err)
	}
}
