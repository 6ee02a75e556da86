// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
)

// CheckNames returns an error that matches hawser.ErrCorrupt unless the names in item are valid and
// normalized as the API requires. A cluster imports no other names. The check is separate from
// [ParseItem], on which replicas must agree, because normalization depends on the Unicode tables
// that a program was built with.
func CheckNames(item Item) error {
	switch item := item.(type) {
	case *Policy:
		prefix, err := hawser.NewPrefix(item.Prefix)
		if err == nil && prefix != item.Prefix {
			err = fmt.Errorf("prefix %q is not in Unicode normal form C", item.Prefix)
		}
		return badName(errors.Join(hawser.CheckNamespace(item.Namespace), err))
	case *Token:
		return badName(auth.CheckIdentity(item.Identity))
	case *Rule:
		_, err := auth.NewRule(item.Identity, auth.Role(item.Role), item.Namespace, item.Prefix)
		return badName(err)
	case *Floor:
		return badName(hawser.CheckNamespace(item.Namespace))
	case *Agent:
		return badName(checkAgent(item.ID))
	case *Version:
		for _, ref := range append([]hawser.VersionRef{item.Origin}, item.DerivedFrom...) {
			if ref.IsZero() {
				continue
			}
			if err := checkAgent(ref.Agent); err != nil {
				return badName(fmt.Errorf("version %d: %w", item.Number, err))
			}
		}
	case *Inbox:
		if item.ID.Name == "" {
			return badName(hawser.CheckNamespace(item.ID.Namespace))
		}
		return badName(checkAgent(item.ID))
	case *Message:
		return badName(errors.Join(checkAgent(item.Agent), checkOptional(item.From.Agent)))
	case *Session:
		return badName(errors.Join(hawser.CheckNamespace(item.Namespace), checkOptional(hawser.AgentID{Namespace: item.Namespace, Name: item.Agent})))
	case *Journal:
		return badName(checkOptional(item.Owner))
	case *Transaction:
		for i := range item.Participants {
			if err := checkAgent(hawser.AgentID{Namespace: item.ID.Namespace, Name: item.Participants[i].Name}); err != nil {
				return badName(fmt.Errorf("transaction %q: %w", item.ID, err))
			}
		}
	case *Cut:
		for _, a := range item.Agents {
			if err := checkAgent(hawser.AgentID{Namespace: item.Name.Namespace, Name: a.Name}); err != nil {
				return badName(fmt.Errorf("cut %q: %w", item.Name, err))
			}
		}
		return badName(hawser.CheckNamespace(item.Name.Namespace))
	}
	return nil
}

// checkOptional is like checkAgent, but allows an empty name.
func checkOptional(id hawser.AgentID) error {
	if id.Name == "" {
		return nil
	}
	return checkAgent(id)
}

func badName(err error) error {
	if err == nil {
		return nil
	}
	return corruptItem("no cluster takes it: %v", err)
}

func checkAgent(id hawser.AgentID) error {
	named, err := hawser.NewAgentID(id.Namespace, id.Name)
	if err == nil && named != id {
		err = fmt.Errorf("agent %q is not in Unicode normal form C", id)
	}
	return err
}
