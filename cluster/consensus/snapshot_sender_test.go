// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

func writeFiles(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func streamOf(t testing.TB, dir string) []byte {
	t.Helper()
	files, size, err := listCheckpoint(disk.OS, nil, dir)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := writeStream(&b, disk.OS, nil, dir, files); err != nil {
		t.Fatal(err)
	}
	if int64(b.Len()) != size {
		t.Fatalf("stream has %d bytes, announced were %d", b.Len(), size)
	}
	return b.Bytes()
}

var sampleFiles = map[string]string{
	"000004.sst": strings.Repeat("table", 1000), "000007.blob": "blob", "MANIFEST-000001": "manifest", "OPTIONS-000003": "",
	"marker.manifest.000001.MANIFEST-000001": "", "marker.format-version.000012.024": "",
}

// Listing a checkpoint for sending fails if the checkpoint contains a file that the storage engine
// cannot have created.
func TestStream_SendsOnlyWhatMayBeReceived(t *testing.T) {
	if _, _, err := listCheckpoint(disk.OS, nil, writeFiles(t, map[string]string{"notes.txt": ""})); err == nil {
		t.Error("a stray file was listed")
	}
}

// The stream has the format that older releases read. The expected checksum was computed from that
// format by independent code.
func TestStream_IsTheReleasedOne(t *testing.T) {
	const released = "4d9e0303dca24d73ec8d2784b9fc9fab0f787bca4a1a955f6c98ab6b1cb04726"
	if got := fmt.Sprintf("%x", sha256.Sum256(streamOf(t, writeFiles(t, sampleFiles)))); got != released {
		t.Errorf("the stream has SHA-256 %s, want %s", got, released)
	}
}

// awaitStream simulates a node of an older release that has an empty log and has given up fetching
// a checkpoint, so it asks the leader to stream one. awaitStream returns the leader's request that
// carries the checkpoint's data.
func awaitStream(t *testing.T, tr raft.Transport) (raft.RPC, *raft.InstallSnapshotRequest) {
	t.Helper()
	for deadline := time.After(30 * time.Second); ; {
		select {
		case <-deadline:
			t.Fatal("the leader does not send its state")
		case rpc := <-tr.Consumer():
			switch req := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				if req.Size > 0 {
					return rpc, req
				}
				rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term}, nil)
			case *raft.AppendEntriesRequest:
				rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: req.PrevLogEntry == 0, NoRetryBackoff: true}, nil)
			default:
				rpc.Respond(nil, errors.New("no"))
			}
		}
	}
}

// A node of an older release that asks for the leader's state gets all files of a checkpoint,
// unencrypted.
func TestReplica_SendsItsStateToAReleasedNode(t *testing.T) {
	g := newGroup(t, 1, smallRetention)
	leader := g.leader()
	g.propose(leader, 20, 1000)
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	released := newPlainTransport(t, g.hub, "old")
	if err := leader.replica.AddStandby(t.Context(), "old"); err != nil {
		t.Fatal(err)
	}
	rpc, req := awaitStream(t, released)
	b, err := io.ReadAll(rpc.Reader)
	if err != nil || int64(len(b)) != req.Size {
		t.Fatalf("%d bytes came of %d: %v", len(b), req.Size, err)
	}
	files := map[string]string{}
	for b = b[headerSize:]; len(b) > trailerSize; {
		n := int(binary.LittleEndian.Uint16(b))
		size := int(binary.LittleEndian.Uint64(b[2+n:]))
		files[string(b[2:2+n])] = string(b[2+n+8+4:][:size])
		b = b[fileFrameSize+n+size:]
	}
	if meta, err := fsm.ReadMeta(writeFiles(t, files), fsm.Options{}); err != nil || meta.Index != req.LastLogIndex {
		t.Errorf("the checkpoint is at %d, announced was %d: %v", meta.Index, req.LastLogIndex, err)
	}
	rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: true}, nil)
	eventually(t, "the state counts as a match", func() bool { return leader.replica.Stats().Peers["old"].Match == req.LastLogIndex })
}

// An offer describes the current state, and links no files.
func TestSnapshotStore_OfferCreatesNoCheckpoint(t *testing.T) {
	g := newGroup(t, 1, smallRetention)
	leader := g.leader()
	g.propose(leader, 3, 10)
	applied, _ := leader.machine.Applied()
	meta, data, err := leader.replica.snaps.Open("")
	if err != nil {
		t.Fatal(err)
	}
	if meta.Index < applied {
		t.Errorf("the offer is at index %d, want at least %d", meta.Index, applied)
	}
	if entries, _ := leader.replica.snaps.files.ReadDir(leader.replica.snaps.send); len(entries) > 0 {
		t.Errorf("the offer created %d checkpoints, want none", len(entries))
	}
	if err := data.Close(); err != nil {
		t.Error(err)
	}
}
