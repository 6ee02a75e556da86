// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
)

// recipientGuard is a label that accompanies the tags of a recipient. A node of 0.9.0 would ignore the
// tags, but it rejects the newline in this key, and quotes its first 40 bytes in the error.
const recipientGuard = "message tags need feature level 11\n"

// GuardMessageLabels returns the labels to send with a message that has tags for its recipient. It does not
// modify labels.
func GuardMessageLabels(labels map[string]string, tags []string) map[string]string {
	if len(tags) == 0 {
		return labels
	}
	guarded := map[string]string{recipientGuard: ""}
	maps.Copy(guarded, labels)
	return guarded
}

// Outgoing is a SendRequest or an Emission.
type Outgoing interface {
	GetLabels() map[string]string
	GetCreate() bool
	GetTags() []string
}

// MessageLabels reverses [GuardMessageLabels]. It does not modify m.
func MessageLabels(m Outgoing) map[string]string {
	if len(m.GetTags()) == 0 {
		return m.GetLabels()
	}
	labels := maps.Clone(m.GetLabels())
	if delete(labels, recipientGuard); len(labels) == 0 {
		return nil
	}
	return labels
}

// RecipientTags validates the tags that a message gives to the agent that it creates. It returns them
// normalized, sorted and without duplicates.
func RecipientTags(op string, to hawser.AgentID, create bool, given []string) ([]string, error) {
	if len(given) == 0 {
		return nil, nil
	}
	if !create {
		return nil, hawser.Errorf(hawser.CodeInvalid, op, to.String(), "a message can tag only an agent that it creates; pass create with the tags")
	}
	tags, err := distinctTags(given, hawser.MaxTags)
	if err != nil {
		return nil, err
	}
	if len(tags) > hawser.MaxTags {
		return nil, hawser.Errorf(hawser.CodeInvalid, op, to.String(), "the new agent would have more than %d tags", hawser.MaxTags)
	}
	slices.Sort(tags)
	return tags, nil
}
