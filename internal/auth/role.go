// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"

	"github.com/hawserdb/hawser"
)

// Role is what an identity may do with the agents of a rule. Each role
// includes those before it. The numbers are stored and cross the network.
type Role uint8

// The roles.
const (
	// None allows nothing. A request that needs None needs no identity.
	None Role = iota
	// Read reads states, messages, claims and events.
	Read
	// Write does what agents do: saves, claims, effects, messages, votes.
	Write
	// Operate looks after the agents of others: retention, rollbacks, removals, archives.
	Operate
	// Admin changes nodes, tokens and rules. It applies to the whole cluster only.
	Admin
)

var roles = [...]string{None: "none", Read: "read", Write: "write", Operate: "operate", Admin: "admin"}

// String returns the name of the role.
func (r Role) String() string {
	if int(r) < len(roles) {
		return roles[r]
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// ParseRole returns the role with the name. Errors match [hawser.ErrInvalid].
func ParseRole(name string) (Role, error) {
	for r := Read; r <= Admin; r++ {
		if roles[r] == name {
			return r, nil
		}
	}
	return None, invalid("role", name, "must be read, write, operate or admin")
}

func invalid(what, value, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: what, Key: value, Msg: why}
}
