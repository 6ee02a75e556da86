// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestEach_LimitsCallsAndContinuesAfterErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_ = Each(13, 3, func(int) error {
			time.Sleep(time.Second)
			return errors.New("failed")
		})
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the calls took %s of virtual time, want 5s", took)
		}
	})
}

func TestEach_ReturnsErrorWithLowestIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errs := []error{nil, errors.New("slow"), errors.New("fast")}
		err := Each(len(errs), len(errs), func(i int) error {
			time.Sleep(time.Duration(len(errs)-i) * time.Second)
			return errs[i]
		})
		if !errors.Is(err, errs[1]) {
			t.Errorf("got %v, want %v", err, errs[1])
		}
	})
}
