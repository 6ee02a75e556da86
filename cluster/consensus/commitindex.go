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

// commitIndexFile persists the newest entry that this replica has known to be committed, and the
// first committed entry of each term. Raft does not persist the commit index. After a restart, a
// follower treats every entry after the state machine's durable index as uncommitted. If a quorum
// had lost acknowledged entries, its leader could then delete them here too, and destroy the last
// copy.
//
// The file is updated in place, without an fsync, when a batch is applied. A power failure may
// revert it. That weakens the protection but never makes it wrong, because the entry was already
// durable in the log. The file is an array of records. Record 0 is the newest entry, and record 1 +
// t mod 1024 is the first entry of term t.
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

// openCommitIndexFile opens the file in the data directory dir, or creates an empty one. It ignores
// invalid records, which result from writes torn by a crash.
func openCommitIndexFile(files disk.FS, dir string) (*commitIndexFile, error) {
	f, err := files.OpenFile(filepath.Join(dir, commitFileName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	b := make([]byte, (1+commitFileTerms)*commitRecordSize)
	n, _ := f.ReadAt(b, 0) // a short read is normal for a new file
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

// ReadCommitIndex returns the index and term of the newest entry that the replica in the data directory
// dir has known to be committed, or zeros if they are unknown.
func ReadCommitIndex(files disk.FS, dir string) (index, term uint64) {
	b, err := disk.ReadFile(files, filepath.Join(dir, commitFileName))
	if err != nil {
		return 0, 0
	}
	id := decodeCommitRecord(b)
	return id.index, id.term
}

// CommittedContradicts reports whether the replica in the data directory dir has a committed entry that
// conflicts with the given entry, which was committed elsewhere. See [Replica.Contradicts].
func CommittedContradicts(files disk.FS, dir string, index, term uint64) bool {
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

// decodeCommitRecord decodes the record at the start of b. It returns the zero entryID if the
// record is invalid.
func decodeCommitRecord(b []byte) entryID {
	if len(b) < commitRecordSize || crc32.Checksum(b[:16], castagnoli) != binary.LittleEndian.Uint32(b[16:]) {
		return entryID{}
	}
	return entryID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// advance records committed entries, which must be in order. Calls must not overlap. It ignores
// write errors, because the log writes to the same disk and handles its failure. It holds no lock
// while writing, so that a slow disk does not block raft's reads of the commit index.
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

// record updates the in-memory state. It returns the entries of logs that start a new term, and the
// newest entry, which is zero if no entry is new.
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

// contradicts checks whether id, an entry that was committed elsewhere, conflicts with this
// replica's committed entries. Terms never decrease along a log, so a local entry conflicts if it
// has a higher term than id but not a higher index. contradicts returns such an entry, or the zero
// entryID.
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

// Committed returns the index and term of the newest entry that this replica has ever known to be
// committed, or zeros if there is none.
func (r *Replica) Committed() (index, term uint64) {
	id := r.commitFile.newest()
	return id.index, id.term
}

// Contradicts returns a committed entry of this replica that conflicts with the given entry, which
// was committed elsewhere, or zeros if there is none. The check is one-sided: it finds a conflict
// only if this replica's entry has the newer term.
func (r *Replica) Contradicts(index, term uint64) (otherIndex, otherTerm uint64) {
	id := r.commitFile.contradicts(entryID{index, term})
	return id.index, id.term
}
