// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"slices"
	"testing"
)

// Claim: the controller stores each number of voters once, also if the first attempt fails. A fall to the
// wanted number leaves no vacancy.
func TestController_SavesEachSize(t *testing.T) {
	var stored []Size
	attempts := 0
	save := func(size Size) error {
		attempts++
		if attempts%2 == 1 {
			return errors.New("the disk is full")
		}
		stored = append(stored, size)
		return nil
	}
	c := &Controller{cfg: ControllerConfig{Wanted: 3, SaveSize: save, Logger: orDiscard(nil)}}

	for _, voters := range []int{5, 0, 4, 3, 4} {
		for range 4 {
			c.countVoters(Configuration{Servers: slices.Repeat([]Server{{Voter: true}}, voters)})
		}
	}
	want := []Size{{Voters: 5}, {Voters: 4, HasShrunk: true}, {Voters: 3}, {Voters: 4}}
	if !slices.Equal(stored, want) {
		t.Errorf("stored %v, want %v", stored, want)
	}
}
