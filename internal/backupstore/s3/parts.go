// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

// The S3 protocol allows maxParts parts of at most maxPartSize bytes in one object.
const (
	maxParts    = 10_000
	maxPartSize = 5 << 30
)

const (
	// minPartSize is the part size for archives of up to 125 GiB.
	minPartSize = 32 << 20
	// equalParts is the number of parts that have the same size. After these, the size doubles
	// every doublingParts parts.
	equalParts    = 8000
	doublingParts = 200
)

// firstPartSize returns the size of the first parts of an archive that is expected to have the given
// size. Some services, such as Cloudflare R2, require parts of equal size, so the result lets the
// archive reach twice the expected size before its parts grow. An upload keeps one part in memory.
func firstPartSize(expected int64) int64 {
	const mib = 1 << 20
	return min(max(minPartSize, (expected/(equalParts/2)+mib-1)/mib*mib), maxPartSize)
}

// partSize returns the size of the part that follows the given number of uploaded parts.
func partSize(first int64, uploaded int) int64 {
	if uploaded < equalParts {
		return first
	}
	return min(first<<((uploaded-equalParts)/doublingParts+1), maxPartSize)
}

// ExpectSize implements backupstore.SizeHinter. The bucket remembers the largest size that it was
// given or has listed.
func (b *Bucket) ExpectSize(size int64) {
	for old := b.expected.Load(); size > old && !b.expected.CompareAndSwap(old, size); {
		old = b.expected.Load()
	}
}
