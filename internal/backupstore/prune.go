// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// Spared is how many good archives stay whatever their dates.
	Spared = 3
	// mostTried is how many archives are tried to find them.
	mostTried = 10
)

// Prune says which archives go. A date alone never empties a place, because every clock can be wrong.
type Prune struct {
	// Before is the time before which archives are too old.
	Before time.Time
	// Span bounds one call: it removes only archives that were begun within Span of the oldest.
	Span time.Duration
	// Gap is the longest usual time from one archive to the next. An archive with a longer gap after it
	// is the only one with the data of all that time, so it stays until the next one is too old.
	Gap time.Duration
	// Check returns why an archive is not good. It is to verify all bytes if thorough is set: few
	// archives will be left then.
	Check func(f File, thorough bool) error
}

// In removes archives that are too old, the oldest first. The three newest good archives stay, and all
// that are newer. Files are those of one cluster, the newest first, and none is of the future. Left
// counts those that stay only because of Span.
func (p Prune) In(ctx context.Context, place Place, files []File) (removed, left int, err error) {
	young := slices.IndexFunc(files, func(f File) bool { return f.At.Before(p.Before) })
	if young > 0 && files[young-1].At.Sub(files[young].At) > p.Gap {
		young++
	}
	if young < 0 || young == len(files) || len(files) <= Spared {
		return 0, 0, nil
	}
	stay, err := p.spare(files, young < mostTried)
	if err != nil {
		return 0, 0, err
	}
	old := files[max(young, stay):]
	var oldest time.Time // of those that went: an archive that cannot go does not hold up the others
	for i, f := range slices.Backward(old) {
		if removed > 0 && f.At.Sub(oldest) >= p.Span {
			return removed, i + 1, err
		}
		if failed := place.Remove(ctx, f); failed != nil {
			if err = cmp.Or(err, failed); ctx.Err() != nil {
				break
			}
			continue
		}
		if removed++; removed == 1 {
			oldest = f.At
		}
	}
	return removed, 0, err
}

// spare returns how many of the newest files have to stay.
func (p Prune) spare(files []File, thorough bool) (int, error) {
	var faults []error
	for i, f := range files {
		if i == mostTried {
			return 0, fmt.Errorf("no old archive is removed, because fewer than %d of the newest %d are good: %w", Spared, mostTried, faults[0])
		}
		if err := p.Check(f, thorough); err != nil {
			faults = append(faults, err)
		}
		if i+1-len(faults) == Spared {
			return i + 1, nil
		}
	}
	return len(files), nil
}
