// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tag

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec"
)

// The second byte of a key.
const (
	familyLive    = 'a'
	familyDeleted = 'd'
)

// Of returns the tags of an agent. a may be a record from the trash.
func Of(tx *table.Tx, id hawser.AgentID, a *table.AgentRecord) (table.Tags, error) {
	if !a.Tagged {
		return table.Tags{}, nil
	}
	head, err := tx.Record(id, a.Live)
	if err != nil || head == nil || (head.Tags.IsEmpty() && len(head.Tags.Lost) == 0) {
		return table.Tags{}, table.DamagedOr(err, "tags of version", id, a.Live)
	}
	return head.Tags, nil
}

// Lost returns the terms of a query for the agents that have lost tags, and that have or have lost each
// of the given tags. No tag equals such a term, because it begins with a control character.
func Lost(tags []string) []string {
	terms := make([]string, len(tags))
	for i, tag := range tags {
		terms[i] = "\x01" + tag
	}
	return terms
}

// Terms returns the terms by which a query finds an agent.
func Terms(tags table.Tags) []string {
	if len(tags.Lost) == 0 {
		return tags.List
	}
	return slices.Concat(tags.List, Lost(tags.List), Lost(tags.Lost))
}

// Set indexes a live agent under tags, and removes it from the lists of its previous tags. Call Set
// before a.Live changes. a.Created must not change while the agent has tags in the index.
func Set(tx *table.Tx, a *table.Agent, tags table.Tags) error {
	old, err := Of(tx, a.ID, &a.AgentRecord)
	before, after := Terms(old), Terms(tags)
	if err != nil || (old.Order == tags.Order && slices.Equal(before, after)) {
		return err
	}
	removed, added := before, after
	if old.Order == tags.Order {
		removed, added = codec.Without(before, after), codec.Without(after, before)
	}
	for _, key := range keysOf(familyLive, a.ID, removed, livePosition(a, old.Order)) {
		tx.Delete(key)
	}
	for _, key := range keysOf(familyLive, a.ID, added, livePosition(a, tags.Order)) {
		tx.Set(key, []byte(a.ID.Name))
	}
	a.Tagged, a.Changed = len(after) > 0, true
	return nil
}

// AddDeleted indexes an agent that enters the trash with the record was.
func AddDeleted(tx *table.Tx, id hawser.AgentID, was *table.AgentRecord) error {
	keys, err := deletedKeys(tx, id, was)
	for _, key := range keys {
		tx.Set(key, []byte(id.Name))
	}
	return err
}

// RemoveDeleted reverses [AddDeleted] for agents that leave the trash.
func RemoveDeleted(tx *table.Tx, id hawser.AgentID, records []table.AgentRecord) error {
	for i := range records {
		keys, err := deletedKeys(tx, id, &records[i])
		if err != nil {
			return err
		}
		for _, key := range keys {
			tx.Delete(key)
		}
	}
	return nil
}

func deletedKeys(tx *table.Tx, id hawser.AgentID, was *table.AgentRecord) ([][]byte, error) {
	tags, err := Of(tx, id, was)
	if err != nil || !was.Tagged {
		return nil, err
	}
	return keysOf(familyDeleted, id, Terms(tags), binary.BigEndian.AppendUint64(digest(id.Name), was.Live)), nil
}

func livePosition(a *table.Agent, order uint64) []byte {
	if order == 0 {
		order = uint64(a.Created / int64(time.Microsecond))
	}
	return append(binary.BigEndian.AppendUint64(nil, ^order), digest(a.ID.Name)...)
}

// keysOf returns an agent's keys in both lists of each tag.
func keysOf(family byte, id hawser.AgentID, tags []string, position []byte) (keys [][]byte) {
	for _, tag := range tags {
		for _, scope := range [...]string{"", firstSegment(id.Name)} {
			keys = append(keys, append(listKey(family, id.Namespace, scope, tag), position...))
		}
	}
	return keys
}

func listKey(family byte, namespace, scope, tag string) []byte {
	return append([]byte{table.PrefixTag, family}, digest(namespace+"\x00"+scope+"\x00"+tag)...)
}

func digest(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:16]
}

func firstSegment(name string) string {
	first, _, _ := strings.Cut(name, "/")
	return first
}
