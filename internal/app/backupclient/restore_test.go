// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

func openArchive(t *testing.T, file []byte) *snapshot.Archive {
	t.Helper()
	a, err := snapshot.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// atArchiveTime advances virtual time to that of a, because a cluster rejects an archive from the future.
func atArchiveTime(a *snapshot.Archive) { time.Sleep(time.Until(a.Header().CreatedAt)) }

// Claim: the archives of all releases pass the comparison, and a repeated restore reports that it has
// compared nothing.
func TestRestore_ReleasedArchives(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	for _, path := range append(compat.Files(t, "archive.hawser"), "../../../snapshot/testdata/golden.hawser") {
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		simtest.Run(t, func(t *testing.T) {
			a := openArchive(t, file)
			atArchiveTime(a)
			conn := simtest.Start(t)
			for _, want := range []bool{true, false} {
				if got, err := Restore(t.Context(), conn, a, RestoreOptions{KeepOpen: true}); err != nil || got.IsCompared != want {
					t.Fatalf("%s: %+v, %v", path, got, err)
				}
			}
			if _, err := Restore(t.Context(), conn, a, RestoreOptions{DryRun: true}); !errors.Is(err, hawser.ErrRefused) {
				t.Errorf("a dry run into a used cluster: %v", err)
			}
		})
	}
}

// forgetful is a cluster whose exports lack the item with the index drop.
type forgetful struct {
	*client.Client
	drop int
	// isDropped is set once an export has reached that item.
	isDropped bool
	archive   *snapshot.Archive
}

// isAdded reports whether an exported item holds no data of the archive.
func (f *forgetful) isAdded(encoded []byte) bool {
	switch item, _ := snapshot.ParseItem(encoded); item := item.(type) {
	case *snapshot.TxnLogMarker:
		return true
	case *snapshot.TxnLog:
		return !f.archive.Header().TxnLog
	case *snapshot.Decision:
		return item.DecidedAt > uint64(f.archive.Header().Revision)
	}
	return false
}

func (f *forgetful) ExportAll(
	ctx context.Context, namespace, prefix string, start func(client.ExportStart) error, items func([][]byte) error, opts ...client.ReadOption,
) error {
	n := 0
	return f.Client.ExportAll(ctx, namespace, prefix, start, func(all [][]byte) error {
		for _, item := range all {
			if f.isAdded(item) {
				continue
			}
			if n++; n-1 == f.drop {
				f.isDropped = true
			} else if err := items([][]byte{item}); err != nil {
				return err
			}
		}
		return nil
	}, opts...)
}

// dropEachItem checks that the comparison of a restore fails without any one item of a.
func dropEachItem(t *testing.T, conn *client.Client, a *snapshot.Archive, access snapshot.Access) {
	t.Helper()
	for drop := 0; ; drop++ {
		to := &forgetful{Client: conn, drop: drop, archive: a}
		_, err := RestoreOptions{}.importAndCompare(t.Context(), unfinished{to}, a, access)
		if !to.isDropped {
			return
		}
		if err == nil || !strings.Contains(err.Error(), "differs from the archive") {
			t.Errorf("without item %d: %v", drop, err)
		}
	}
}

// Claim: a restore fails if the cluster lacks any one item of the archive, and the cluster then serves no
// client. A later restore resumes, and inherits no token from the failed restores.
func TestRestore_DetectsEveryMissingItem(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	files := compat.Files(t, "archive.hawser")
	file := compat.Read(t, files[0])
	simtest.Run(t, func(t *testing.T) {
		a := openArchive(t, file)
		atArchiveTime(a)
		conn := simtest.Start(t)
		access, err := a.Access()
		if err != nil || a.Summary().Effects == 0 || len(access.Tokens) == 0 {
			t.Fatalf("the archive must have work and tokens: %+v, %v", a.Summary(), err)
		}
		dropEachItem(t, conn, a, access)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := conn.Agent("crew/a").Show(ctx); err == nil || !strings.Contains(err.Error(), "being restored") {
			t.Errorf("a client was served: %v", err)
		}
		if got, err := Restore(t.Context(), conn, a, RestoreOptions{WithoutAccess: true}); err != nil || !got.IsCompared {
			t.Errorf("%+v, %v", got, err)
		}
		left, _, err := Options{}.readAccess(t.Context(), conn)
		if tokens, rules := missingAccess(access, left, time.Time{}); err != nil || tokens != len(access.Tokens) || rules != len(access.Rules) {
			t.Errorf("the failed restores have left %+v: %v", left, err)
		}
	})
}

// unfinished refuses to complete an import.
type unfinished struct{ importer }

func (u unfinished) Import(ctx context.Context, start client.ImportStart, items iter.Seq2[[]byte, error]) (client.Imported, error) {
	if !start.Hold {
		return client.Imported{}, errors.New("the comparison has passed")
	}
	return u.importer.Import(ctx, start, items)
}

// Claim: the comparison accepts an agent that has a message but was never saved, in a namespace whose
// new agents start above 0. The import marks such an agent as deleted.
func TestRestore_AgentWithOnlyAMessage(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	simtest.Run(t, func(t *testing.T) {
		var file bytes.Buffer
		id := hawser.AgentID{Namespace: "default", Name: "unsaved"}
		w, err := snapshot.NewWriter(&file, snapshot.Header{Generation: 1, Revision: 9, CreatedAt: time.Now(), Work: true})
		if err != nil {
			t.Fatal(err)
		}
		message := &snapshot.Message{Agent: id, Number: 1, Revision: 5, SentAt: time.Now(), Payload: []byte("hello")}
		message.From = hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: "sender"}, Number: 1}
		if err := errors.Join(w.Append(&snapshot.Floor{Namespace: "default", Number: 7}), w.Append(message), w.Append(&snapshot.Inbox{ID: id, Last: 1}), w.Close()); err != nil {
			t.Fatal(err)
		}
		if got, err := Restore(t.Context(), simtest.Start(t), openArchive(t, file.Bytes()), RestoreOptions{}); err != nil || !got.IsCompared {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// Claim: the cluster's own token stands in for an archived token with the same secret, as when both
// clusters were started with the same administrator's token.
func TestMissingAccess_SameSecret(t *testing.T) {
	archived := snapshot.Access{Tokens: []snapshot.Token{{ID: [8]byte{1}, SHA256: hawser.Hash{1}}, {ID: [8]byte{2}, SHA256: hawser.Hash{2}}}}
	own := snapshot.Access{Tokens: []snapshot.Token{{ID: [8]byte{9}, SHA256: hawser.Hash{1}}}}
	if tokens, _ := missingAccess(archived, own, time.Time{}); tokens != 1 {
		t.Errorf("%d tokens are missing, want 1", tokens)
	}
}
