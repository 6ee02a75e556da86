// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"

	"github.com/hawserdb/hawser"
)

// Role is a level of permission on the agents that a rule covers. Each role includes the lower
// ones. The values are persisted and sent over the network.
type Role uint8

// The roles.
const (
	// None allows nothing. A request that requires None needs no authentication.
	None Role = iota
	// Read allows reading states, messages, claims and events.
	Read
	// Write allows the normal work of agents: saves, claims, effects, messages and votes.
	Write
	// Operate allows managing agents: retention, rollbacks, removals and archives.
	Operate
	// Admin allows changing nodes, tokens and rules. It can only be granted on the whole cluster.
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
