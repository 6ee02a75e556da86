// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"testing"
	"testing/synctest"
	"time"
)

// Claim: a node uses its rules for two seconds after it has confirmed that they are current. It
// also uses them once it has found no leader for two seconds, unless its process was paused during
// that time.
func TestFreshness_IsBehind(t *testing.T) {
	const often = 100 * time.Millisecond
	for name, tt := range map[string]struct {
		run  func(look func(leader bool, during time.Duration), catchUp func())
		want bool
	}{
		"just started":               {func(func(bool, time.Duration), func()) {}, true},
		"started, and no leader":     {func(look func(bool, time.Duration), _ func()) { look(false, maxBehind-often) }, true},
		"started, and none for long": {func(look func(bool, time.Duration), _ func()) { look(false, maxBehind+often) }, false},
		"caught up":                  {func(_ func(bool, time.Duration), catchUp func()) { catchUp(); time.Sleep(maxBehind) }, false},
		"stood still":                {func(_ func(bool, time.Duration), catchUp func()) { catchUp(); time.Sleep(maxBehind + 1) }, true},
		"stood still, and no leader": {func(look func(bool, time.Duration), catchUp func()) {
			catchUp()
			look(true, often)
			time.Sleep(time.Hour)
			look(false, often)
		}, true},
		"stood still while it had none": {func(look func(bool, time.Duration), _ func()) { look(false, time.Minute); time.Sleep(time.Hour) }, true},
		"and looks again": {func(look func(bool, time.Duration), _ func()) {
			look(false, time.Minute)
			time.Sleep(time.Hour)
			look(false, often)
		}, true},
		"behind a leader":    {func(look func(bool, time.Duration), catchUp func()) { catchUp(); look(true, time.Minute) }, true},
		"the leader is back": {func(look func(bool, time.Duration), _ func()) { look(false, time.Minute); look(true, 0) }, true},
		"the leader is back, and asked": {func(look func(bool, time.Duration), catchUp func()) {
			look(false, time.Minute)
			look(true, 0)
			catchUp()
		}, false},
		"the leader was back for a moment": {func(look func(bool, time.Duration), _ func()) {
			look(false, time.Minute)
			look(true, often)
			look(false, often)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hasLeader := false
				c := freshness{hasLeader: func() bool { return hasLeader }}
				look := func(leader bool, during time.Duration) {
					hasLeader = leader
					for end := time.Now().Add(during); ; time.Sleep(often) {
						if c.check(); !time.Now().Before(end) {
							return
						}
					}
				}
				tt.run(look, func() { c.catchUp(time.Now()) })
				if got := c.isBehind(); got != tt.want {
					t.Errorf("has to ask: %v, want %v", got, tt.want)
				}
			})
		})
	}
}
