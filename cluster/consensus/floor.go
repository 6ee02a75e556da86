// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// commitIndexFile has the entries that this replica has known to be committed, kept across restarts: the
// newest entry, and the first one of each term. raft forgets it: after a start a
// follower takes all of its log that the machine has not made durable for open, and
// a leader of voters that forgot acknowledged entries could have them removed here
// too, where the last copy is.
//
// It is written in place and without an fsync when a batch is applied. A power cut
// may set it back, which makes the guard weaker and never wrong: the entry was
// durable in the log before. The file is an array of records; the newest entry is
// record 0, and the first one of term t is record 1 + t mod 1024.
//
//	+-----------------+-----------------+-----------------+
//	| index (u64, LE) | term (u64, LE)  | CRC32C (u32)    |
//	+-----------------+-----------------+-----------------+
type commitIndexFile struct {
	f disk.File

	mu         sync.Mutex
	last       entryID
	termStarts [commitFileTerms]entryID
}

const (
	commitFileName   = "committed"
	commitFileTerms  = 1024
	commitRecordSize = 20
)

// openCommitIndexFile opens the floor in the data directory dir, or makes one that knows
// nothing. A record that makes no sense counts as none: a crash cut the write.
func openCommitIndexFile(files disk.FS, dir string) (*commitIndexFile, error) {
	f, err := files.OpenFile(filepath.Join(dir, commitFileName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	b := make([]byte, (1+commitFileTerms)*commitRecordSize)
	n, _ := f.ReadAt(b, 0) // a new file is short
	file := parseCommitIndexFile(b[:n])
	file.f = f
	return file, nil
}

func parseCommitIndexFile(b []byte) *commitIndexFile {
	file := &commitIndexFile{last: decodeCommitRecord(b)}
	for i := range file.termStarts {
		if at := (1 + i) * commitRecordSize; at < len(b) {
			file.termStarts[i] = decodeCommitRecord(b[at:])
		}
	}
	return file
}

// ReadFloor returns index and term of the newest entry that the replica in the
// data directory dir has known to be committed, zeros if that is not known.
func ReadFloor(files disk.FS, dir string) (index, term uint64) {
	b, err := disk.ReadFile(files, filepath.Join(dir, commitFileName))
	if err != nil {
		return 0, 0
	}
	id := decodeCommitRecord(b)
	return id.index, id.term
}

// FloorContradicts reports whether the replica in the data directory dir knows a committed
// entry that cannot be in one history with the entry of the given index and term, committed
// elsewhere. See [Replica.Contradicts].
func FloorContradicts(files disk.FS, dir string, index, term uint64) bool {
	b, err := disk.ReadFile(files, filepath.Join(dir, commitFileName))
	if err != nil {
		return false
	}
	return parseCommitIndexFile(b).contradicts(entryID{index, term}) != (entryID{})
}

func encodeCommitRecord(id entryID) []byte {
	b := make([]byte, 0, commitRecordSize)
	b = binary.LittleEndian.AppendUint64(b, id.index)
	b = binary.LittleEndian.AppendUint64(b, id.term)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeCommitRecord reads the record that b begins with.
func decodeCommitRecord(b []byte) entryID {
	if len(b) < commitRecordSize || crc32.Checksum(b[:16], castagnoli) != binary.LittleEndian.Uint32(b[16:]) {
		return entryID{}
	}
	return entryID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// advance takes up committed entries, in order; only one call runs at a time. A write that
// fails is left to the log, which writes to the same disk and knows what to do about it.
// No lock is held meanwhile: raft asks what is committed while the disk is slow.
func (f *commitIndexFile) advance(logs []*raft.Log) {
	if f == nil {
		return
	}
	starts, last := f.record(logs)
	for _, id := range starts {
		_, _ = f.f.WriteAt(encodeCommitRecord(id), int64(1+id.term%commitFileTerms)*commitRecordSize)
	}
	if last != (entryID{}) {
		_, _ = f.f.WriteAt(encodeCommitRecord(last), 0)
	}
}

// record returns the entries of logs that are the first of their term, and the newest
// one, zero if none is new.
func (f *commitIndexFile) record(logs []*raft.Log) (starts []entryID, last entryID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range logs {
		id := entryID{l.Index, l.Term}
		if id.index <= f.last.index {
			continue
		}
		if id.term > f.last.term {
			f.termStarts[id.term%commitFileTerms] = id
			starts = append(starts, id)
		}
		f.last, last = id, id
	}
	return starts, last
}

// newest returns the newest entry known to be committed.
func (f *commitIndexFile) newest() entryID {
	if f == nil {
		return entryID{}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// contradicts returns a committed entry that cannot be in one history with the
// committed entry id: it is not after that one, and of a newer term. Terms only go up
// along a log.
func (f *commitIndexFile) contradicts(id entryID) entryID {
	if f == nil || id.index == 0 {
		return entryID{}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, start := range f.termStarts {
		if start.term > id.term && start.index <= id.index {
			return start
		}
	}
	return entryID{}
}

func (f *commitIndexFile) Close() error {
	if f == nil {
		return nil
	}
	return f.f.Close()
}

// Committed returns index and term of the newest entry that this replica has ever
// known to be committed, zeros for none.
func (r *Replica) Committed() (index, term uint64) {
	id := r.commitFile.newest()
	return id.index, id.term
}

// Contradicts returns a committed entry of this replica that cannot be in one history
// with the entry of the given index and term, committed elsewhere; zeros for none. Of
// two histories only the one that broke off is told so: the newer term counts.
func (r *Replica) Contradicts(index, term uint64) (otherIndex, otherTerm uint64) {
	id := r.commitFile.contradicts(entryID{index, term})
	return id.index, id.term
}
