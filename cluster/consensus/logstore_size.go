// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"slices"
	"sync"
)

// sizeIndex estimates how many bytes of log follow an index, so that retention can be limited in
// bytes although raft counts entries. It keeps one sample per step bytes. It is safe for concurrent
// use.
type sizeIndex struct {
	step int64

	mu     sync.Mutex
	points []sizeSample // sorted by index and by size; the last sample is the end of the log
}

// sizeSample records the total bytes appended up to and including entry index.
type sizeSample struct {
	index uint64
	total int64
}

// reset discards all size samples, and starts again for a log that holds entries [first, last]. first and
// last are 0 for an empty log. files holds, for each file of the log in order, its last index and the
// total size up to that file.
func (s *sizeIndex) reset(first, last uint64, files []sizeSample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.points = s.points[:0]
	if last == 0 {
		return
	}
	s.points = append(s.points, sizeSample{first - 1, 0})
	end := sizeSample{index: last}
	for _, file := range files {
		if file.index >= first && file.index < last {
			s.points = append(s.points, file)
		}
		end.total = file.total
	}
	s.points = append(s.points, end)
}

// add records an append of the given size that ends at index.
func (s *sizeIndex) add(index uint64, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.points)
	if n == 0 {
		s.points = append(s.points, sizeSample{index, bytes})
		return
	}
	next := sizeSample{index, s.points[n-1].total + bytes}
	if n >= 2 && next.total-s.points[n-2].total < s.step {
		s.points[n-1] = next
		return
	}
	s.points = append(s.points, next)
}

// removePrefix drops the samples of the log's size for the entries up to index.
func (s *sizeIndex) removePrefix(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, _ := slices.BinarySearchFunc(s.points, index, func(p sizeSample, x uint64) int { return cmpIndex(p.index, x) })
	// Keep one sample before index, so that sizes can still be interpolated from it.
	if i > 1 {
		s.points = slices.Delete(s.points, 0, i-1)
	}
}

// removeSuffix drops the samples of the log's size for the entries at or after index.
func (s *sizeIndex) removeSuffix(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.points) == 0 {
		return
	}
	total := s.totalLocked(index - 1)
	i, _ := slices.BinarySearchFunc(s.points, index, func(p sizeSample, x uint64) int { return cmpIndex(p.index, x) })
	s.points = append(s.points[:i], sizeSample{index - 1, total})
}

// total returns the cumulative size in bytes of the log entries up to and including entry index.
func (s *sizeIndex) total(index uint64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.totalLocked(index)
}

// totalLocked estimates the log's cumulative size at index, by interpolating between the samples
// before and after index.
func (s *sizeIndex) totalLocked(index uint64) int64 {
	i, exact := slices.BinarySearchFunc(s.points, index, func(p sizeSample, x uint64) int { return cmpIndex(p.index, x) })
	switch {
	case len(s.points) == 0:
		return 0
	case i == len(s.points):
		return s.points[i-1].total
	case exact || i == 0:
		return s.points[i].total
	}
	a, b := s.points[i-1], s.points[i]
	part := float64(index-a.index) / float64(b.index-a.index)
	return a.total + int64(part*float64(b.total-a.total))
}

// from returns the approximate index of the first entry that must be kept to retain the given
// number of bytes at the end of the log. It returns 0 if the whole log is not larger than that.
func (s *sizeIndex) from(bytes int64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.points) == 0 {
		return 0
	}
	want := s.points[len(s.points)-1].total - bytes
	if want <= s.points[0].total {
		return 0
	}
	i, _ := slices.BinarySearchFunc(s.points, want, func(p sizeSample, x int64) int {
		switch {
		case p.total < x:
			return -1
		case p.total > x:
			return 1
		}
		return 0
	})
	// The samples of the log that existed at the start are a whole file apart.
	a, b := s.points[i-1], s.points[i]
	part := float64(want-a.total) / float64(b.total-a.total)
	return a.index + 1 + uint64(part*float64(b.index-a.index-1))
}

func cmpIndex(a, b uint64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}
