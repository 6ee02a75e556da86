// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"cmp"
	"fmt"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// notRules lists constants that may differ between replicas, because they only limit a replica's
// own reads, caches or encodings.
var notRules = []string{
	"MaxLevel", "actionLabel", "allMessages", "defaultAgentBytes", "defaultScan", "digestStep", "firstChunk", "inboxBytes",
	"inboxMessages", "isKept", "isWaiting", "keepRebuilt", "lineLength", "maxDistinct", "maxDueRanges", "maxEvents",
	"maxExported", "maxImpactReads", "maxLabelled", "maxLinks", "maxListedDecisions", "maxListedWaiters", "maxRandom", "maxRecent",
	"maxRecentVersion", "maxRewriteReads", "maxScan", "maxScanReads", "maxVerify", "maxWholly", "mayRun", "minPacked", "packedHead",
	"packedPage", "minPreload", "preloadStep", "records", "runLabel", "runs", "sampled", "samples", "scanWaiting", "valueBytes", "waitingEach",
	"bookmarkTTL", "maxBookmarks", "minBookmarked", "recentRewriteReads",
}

// Claim: every constant that determines replicated behavior has the same value as in the releases.
// Otherwise replicas would diverge during a rolling upgrade. To change a rule, add a feature level
// and a new constant beside the old one. Method: the test compares constants by name, exported or
// not, across fsm and its subpackages, so a constant may move between them.
func TestReleased_Rules(t *testing.T) {
	testutil.Medium(t)
	// Release 0.7.0 has recorded this text as a rule, but it is neither stored nor replicated.
	lines := []string{`rule fsm.reasonServed = "it is under a served prefix, and served agents cannot vote; ` +
		`send it a message from a step instead, or run it with an owner that votes"`}
	below, err := filepath.Glob("*/doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for i, file := range below {
		below[i] = "./" + filepath.Dir(file)
	}
	for _, dir := range append(below, ".", "../txn", "../internal/codec/record") {
		scope := compat.Load(t, dir).Package.Scope()
		for _, name := range scope.Names() {
			c, ok := scope.Lookup(name).(*types.Const)
			if !ok || slices.Contains(notRules, name) {
				continue
			}
			name = recordedName(name)
			if slices.Contains(below, dir) {
				lines = append(lines, fmt.Sprintf("rule fsm.%s = %s", strings.ToLower(name[:1])+name[1:], c.Val().ExactString()))
				if !compat.Writing() {
					lines = append(lines, fmt.Sprintf("rule fsm.%s = %s", name, c.Val().ExactString()))
				}
				continue
			}
			lines = append(lines, fmt.Sprintf("rule %s.%s = %s", c.Pkg().Name(), name, c.Val().ExactString()))
		}
	}
	for typ, kind := range kinds { // list each command kind as a constant, because earlier releases defined and recorded the kinds as constants
		lines = append(lines, fmt.Sprintf("rule fsm.kind%s = %d", releasedName(typ.Elem()), kind))
	}
	compat.Keep(t, "rules.txt", lines)
}

// oldNames maps each renamed command and constant to the name that it has in the compatibility data
// recorded from earlier releases. Renaming is safe, because only numbers and values are stored or
// replicated.
var oldNames = map[string]string{
	"RunFormat3":      "RunFormat",
	"CheckDigest":     "Audit",
	"EmptyTrash":      "Bury",
	"PruneTombstones": "PruneTombs",
	"SetSettings":     "SetTrail",

	"PrefixTombstone":    "PrefixTomb",
	"PrefixTrash":        "PrefixGrave",
	"agentQueue":         "ofAgents",
	"changeQueue":        "changes",
	"coalesceWindow":     "gathered",
	"dedupWindow":        "window",
	"maxEmptyTrash":      "maxBury",
	"maxNamespaceBytes":  "budget",
	"maxSetsPerAgent":    "kept",
	"maxTombstones":      "maxTombs",
	"maxTrashedPerName":  "maxLives",
	"maxVersionsBetween": "mostBetween",
	"nodeQueue":          "ofNodes",
	"queueCount":         "shelfCount",
	"secondaryQueue":     "aside",
}

// recordedName returns the name that a command or constant has in the compatibility data recorded
// from earlier releases.
func recordedName(name string) string { return cmp.Or(oldNames[name], name) }

// releasedName returns the name that a command's type has in the compatibility data recorded from
// earlier releases.
func releasedName(command reflect.Type) string { return recordedName(command.Name()) }

// inFSM matches the name of a subpackage of fsm within a type name. The compatibility data recorded
// from earlier releases lists these types under package fsm.
var inFSM = regexp.MustCompile(`\b(claim|cut|effect|history|inbox|table|twophase)\.`)

// releasedPackages replaces the name of each renamed package with the name that it has in the
// compatibility data recorded from earlier releases. json.RawMessage has become an alias of jsontext.Value.
var releasedPackages = strings.NewReplacer(
	"alert.", "signal.", "audit.", "trail.", "auth.", "access.", "jsontext.Value", "json.RawMessage",
)

// releasedLevels has the MaxLevel of each release.
var releasedLevels = map[string]uint32{
	"4d792ae": table.Level1, "bc06c10a": table.Level2, "8fa9f673": table.Level3, "3e359e39": table.Level4, "0c0f2053": table.Level5,
	"aa4609b9": table.Level6,
	"0f5879d2": table.Level7,
	"0a433c7d": table.Level8,
	"4852edbd": table.Level9,
	"f45d2738": table.Level10,
}

// releasedCommands returns the commands and fields that the releases up to a feature level have
// recorded.
func releasedCommands(t *testing.T, level uint32) []string {
	t.Helper()
	var lines []string
	for _, file := range compat.Files(t, "commands.txt") {
		if own, ok := releasedLevels[compat.Commit(file)]; ok && own <= level {
			lines = append(lines, strings.Split(string(compat.Read(t, file)), "\n")...)
		}
	}
	return lines
}

// Claim: a member that runs an earlier release never receives a command or field that it does not
// support. Method: each command and field that the lists up to that release lack must, when
// set alone, need a higher feature level than that release has.
func TestReleased_Commands(t *testing.T) {
	var lines []string
	examples := map[string]Command{}
	for kind, known := range commandTypes {
		if known.make == nil {
			continue
		}
		typ := reflect.TypeOf(known.make()).Elem()
		line := fmt.Sprintf("command %d %s", kind, releasedName(typ))
		lines, examples[line] = append(lines, line), known.make()
		eachField(typ, nil, func(path []reflect.StructField) {
			line := "field " + releasedName(typ)
			c := known.make()
			v := reflect.ValueOf(c).Elem()
			for _, f := range path {
				line += "." + f.Name
				v = filled(v).FieldByIndex(f.Index)
			}
			filled(v)
			if v.Kind() == reflect.Struct && v.NumField() > 0 && v.Field(0).CanSet() { // a struct is set only if a field is
				filled(v.Field(0))
			}
			line += " " + releasedPackages.Replace(inFSM.ReplaceAllString(v.Type().String(), "fsm."))
			lines, examples[line] = append(lines, line), c
		})
	}
	compat.Keep(t, "commands.txt", lines)
	for _, file := range compat.Files(t, "commands.txt") {
		commit := compat.Commit(file)
		known, ok := releasedLevels[commit]
		if !ok && !compat.Writing() {
			t.Fatalf("add commit %s to releasedLevels", commit)
		}
		for _, line := range compat.Missing([]byte(strings.Join(lines, "\n")), releasedCommands(t, known)) {
			if level := LevelOf(examples[line]); level <= known {
				t.Errorf("%s: a node of commit %s does not know it and would stop, and it has feature level %d: see Levels in doc.go", line, commit, level)
			}
		}
	}
}

// eachField visits the path to each field of a struct, including nested fields.
func eachField(t reflect.Type, path []reflect.StructField, visit func([]reflect.StructField)) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return
	}
	for f := range t.Fields() {
		way := append(slices.Clip(path), f)
		visit(way)
		eachField(f.Type, way, visit)
	}
}

// filled sets v to a non-zero value. If v contains a struct, filled returns that struct.
func filled(v reflect.Value) reflect.Value {
	switch v.Kind() { //nolint:exhaustive // the other kinds are numbers, or are not used by any field
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		return filled(v.Elem())
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		return filled(v.Index(0))
	case reflect.Array:
		filled(v.Index(0))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	default:
		switch {
		case v.CanInt():
			v.SetInt(1)
		case v.CanUint():
			v.SetUint(1)
		}
	}
	return v
}
