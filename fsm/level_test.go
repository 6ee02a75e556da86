// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
)

// extendedPin is a [history.Pin] with an extra field, as a later version might add.
type extendedPin struct {
	history.Pin
	Why string
}

func (p *extendedPin) FieldLevel() uint32 {
	if p.Why == "" {
		return 0
	}
	return table.Level2
}

func (p *extendedPin) Fields(f *table.Fields) {
	if p.Pin.Fields(f); f.More(p.Why != "") {
		f.String(&p.Why)
	}
}

// Parts are stored in blob files only from level 3 on, because older binaries never open a store of
// that level.
func TestMachine_SeparatesPartsAtLevel3(t *testing.T) {
	data := make([]byte, record.PartSize)
	for level, want := range map[uint32]int{table.Level2: 0, table.Level3: 1} {
		dir := t.TempDir()
		m, err := Open(dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		part := &history.Part{Upload: [16]byte{1}, CRC32C: record.Checksum(data), Data: data}
		for i, c := range []Command{&RaiseLevel{Level: level}, part} {
			if _, err := m.Apply([]Entry{{Index: uint64(i + 1), Term: 1, Kind: EntryCommand, Data: encodeBatch(c)}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if blobs, err := filepath.Glob(filepath.Join(dir, "*", "*.blob")); err != nil || len(blobs) != want {
			t.Errorf("level %d: %v, %v", level, blobs, err)
		}
	}
}

// Claim: a command with a newer field needs that field's feature level only if the field is set. If
// the field is not set, the command is encoded as before.
func TestLevelOf_NewFieldOfAnOldCommand(t *testing.T) {
	old := &history.Pin{Agent: sampleSave.Agent, Number: 3, Pinned: true}
	plain, full := &extendedPin{Pin: *old}, &extendedPin{Pin: *old, Why: "audit"}
	kindPin := kindOf(old)
	kinds[reflect.TypeFor[*extendedPin]()] = kindPin
	defer delete(kinds, reflect.TypeFor[*extendedPin]())
	if got := string(AppendCommand(nil, plain)); got != string(AppendCommand(nil, old)) {
		t.Errorf("without the field it is %x", got)
	}
	if LevelOf(plain) != table.Level1 || LevelOf(full) != table.Level2 {
		t.Errorf("levels %d and %d", LevelOf(plain), LevelOf(full))
	}

	known := commandTypes[kindPin].make
	defer func() { commandTypes[kindPin].make = known }()
	commandTypes[kindPin].make = func() Command { return new(extendedPin) }
	b, err := DecodeBatch(encodeBatch(plain, full))
	if err != nil {
		t.Fatal(err)
	}
	if got := b.Commands[1].(*extendedPin); *got != *full || *b.Commands[0].(*extendedPin) != *plain {
		t.Errorf("decoded %+v and %+v", b.Commands[0], got)
	}

	err = applyCommands(table.NewTx(nil, &table.RowCache{}, nil, table.State{Level: table.Level1}), encodeBatch(full), &Applied{})
	var stop *halt.Error
	if !errors.As(err, &stop) || stop.Reason != halt.Level || !strings.Contains(err.Error(), "feature level 2, but the state machine is at level 1") {
		t.Errorf("a machine at level 1 took it: %v", err)
	}
}

// A name with a zero-width joiner can be stored only once every member accepts calls for it.
func TestLevelOf_NamesWithJoiners(t *testing.T) {
	for name, level := range map[string]uint32{"crew/a": table.Level1, "\u0646\u200c\u0646": table.Level2, "\U0001f469\u200d\U0001f4bb": table.Level2} {
		id := hawser.AgentID{Namespace: "n", Name: name}
		for _, c := range []Command{&history.Save{Agent: id}, &history.SaveAll{Saves: []*history.Save{{}, {Agent: id}}}, &history.Fork{Agent: id}, &claim.Acquire{Resource: hawser.Resource{Name: id}}} {
			if got := LevelOf(c); got != level {
				t.Errorf("%T of %+q has level %d", c, name, got)
			}
		}
	}
}
