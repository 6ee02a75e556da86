// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// withAgents writes an archive of agents that have one version each.
func withAgents(t *testing.T, p backupstore.Place, at time.Time, secrets encryption.Secrets, names ...string) backupstore.File {
	t.Helper()
	name := backupstore.Name(ours, at)
	if err := backupstore.Write(t.Context(), p, name, secrets, func(f io.Writer) error {
		w, err := snapshot.NewWriter(f, snapshot.Header{Generation: 1, Revision: hawser.Revision(at.Unix()), CreatedAt: at})
		if err != nil {
			return err
		}
		for i, name := range names {
			state, segment := []byte("state of "+name), uint64(i+1)
			for _, item := range []snapshot.Item{
				&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: name}, Head: 1, Live: 1, Versions: 1, Created: 1},
				&snapshot.Segment{ID: segment},
				&snapshot.Content{Segment: segment, Content: record.EncodeKeyframe(state)},
				&snapshot.Version{
					Kind: hawser.RequestSave, Segment: segment,
					Number: 1, Size: int64(len(state)), SHA256: sha256.Sum256(state), State: hawser.VersionLive, CreatedAt: at,
				},
			} {
				if err := w.Append(item); err != nil {
					return err
				}
			}
		}
		return w.Close()
	}); err != nil {
		t.Fatal(err)
	}
	f, _ := backupstore.NewFile(name, 0)
	return f
}

// agentsIn returns the names of the agents in each archive, the newest first.
func agentsIn(t *testing.T, p backupstore.Place, secrets encryption.Secrets) (found []string) {
	t.Helper()
	complete, _, err := backupstore.List(t.Context(), p, ours)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range complete {
		a, done, err := backupstore.Open(t.Context(), p, f.Name, secrets)
		if err != nil {
			t.Fatal(err)
		}
		if report, err := a.Verify(t.Context(), nil); err != nil || !report.OK() {
			t.Errorf("%s: %v, %v", f.Name, err, report.Err())
		}
		var names []string
		for e, err := range a.Agents("", "") {
			if err != nil {
				t.Error(err)
			}
			names = append(names, e.ID.Name)
		}
		found = append(found, strings.Join(names, " "))
		if err := done(); err != nil {
			t.Error(err)
		}
	}
	return found
}

func purge(secrets encryption.Secrets, name string) backupstore.Purge {
	return backupstore.Purge{Secrets: secrets, Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) { return id.Name == name, nil }}
}

// Purging an archive keeps its encryption and its place in the order of archives. The purged copy
// is dated one second earlier or later; if both of those names are taken, Purge returns an error
// and changes nothing.
func TestPurge(t *testing.T) {
	secrets, err := encryption.ParseSecrets([]byte("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))
	if err != nil {
		t.Fatal(err)
	}
	for _, secrets := range []encryption.Secrets{nil, secrets} {
		p := backupstore.Directory(t.TempDir())
		want := func(want ...string) {
			t.Helper()
			if got := agentsIn(t, p, secrets); strings.Join(got, ", ") != strings.Join(want, ", ") {
				t.Errorf("the archives have %q, want %q", got, want)
			}
		}
		first := withAgents(t, p, noon, secrets, "a", "b", "old")
		second := withAgents(t, p, noon.Add(time.Second), secrets, "a", "b")
		third := withAgents(t, p, noon.Add(2*time.Second), secrets, "b", "new")
		if f, err := purge(secrets, "a").In(t.Context(), p, second); err == nil || f != second {
			t.Errorf("without a free name it became %+v, %v", f, err)
		}
		if f, err := purge(secrets, "a").In(t.Context(), p, third); err != nil || f != third {
			t.Errorf("one without the agent became %+v, %v", f, err)
		}
		want("b new", "a b", "a b old")
		made, err := purge(secrets, "a").In(t.Context(), p, first)
		if err != nil || made.Name == first.Name || made.Size == 0 {
			t.Errorf("%+v, %v", made, err)
		}
		want("b new", "a b", "b old")
		if _, err := purge(secrets, "a").In(t.Context(), p, second); err != nil {
			t.Error(err)
		}
		want("b new", "b", "b old")
		if secrets != nil {
			if _, _, err := backupstore.Open(t.Context(), p, made.Name, nil); !errors.Is(err, encryption.ErrLocked) {
				t.Errorf("without a key: %v", err)
			}
		}
	}
}

var errDead = errors.New("the node is dead")

// mortal is a Place that simulates a crash after a given number of calls.
type mortal struct {
	backupstore.Directory
	left int
}

func (m *mortal) live() error {
	if m.left--; m.left < 0 {
		return errDead
	}
	return nil
}

func (m *mortal) List(ctx context.Context) ([]backupstore.File, error) {
	if err := m.live(); err != nil {
		return nil, err
	}
	return m.Directory.List(ctx)
}

func (m *mortal) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	if err := m.live(); err != nil {
		return nil, err
	}
	up, err := m.Directory.Create(ctx, name)
	return mortalUpload{up, m}, err
}

func (m *mortal) Open(ctx context.Context, name string) (backupstore.Content, error) {
	if err := m.live(); err != nil {
		return nil, err
	}
	return m.Directory.Open(ctx, name)
}

func (m *mortal) Remove(ctx context.Context, f backupstore.File) error {
	if err := m.live(); err != nil {
		return err
	}
	return m.Directory.Remove(ctx, f)
}

type mortalUpload struct {
	backupstore.Upload
	m *mortal
}

func (u mortalUpload) Write(b []byte) (int, error) {
	if err := u.m.live(); err != nil {
		return 0, err
	}
	return u.Upload.Write(b)
}

func (u mortalUpload) Commit() error {
	if err := u.m.live(); err != nil {
		return err
	}
	return u.Upload.Commit()
}

func (u mortalUpload) Discard() error {
	if err := u.m.live(); err != nil {
		return err
	}
	return u.Upload.Discard()
}

// A complete archive with the remaining agents survives a crash at any point, and a retry leaves
// exactly one. Method: crash before each call to the Place.
func TestPurge_Killed(t *testing.T) {
	for calls := 0; ; calls++ {
		p := backupstore.Directory(t.TempDir())
		f := withAgents(t, p, noon, nil, "a", "b")
		_, err := purge(nil, "a").In(t.Context(), &mortal{p, calls}, f)
		if err != nil && !errors.Is(err, errDead) {
			t.Fatal(err)
		}
		if left := agentsIn(t, p, nil); len(left) == 0 || !strings.Contains(strings.Join(left, ""), "b") {
			t.Fatalf("dead after %d calls it leaves %q", calls, left)
		}
		complete, _, listErr := backupstore.List(t.Context(), p, ours)
		if listErr != nil {
			t.Fatal(listErr)
		}
		for _, f := range complete {
			if _, err := purge(nil, "a").In(t.Context(), p, f); err != nil {
				t.Errorf("after %d calls, %s: %v", calls, f.Name, err)
			}
		}
		if left := agentsIn(t, p, nil); len(left) != 1 || left[0] != "b" {
			t.Errorf("dead after %d calls, in the end there is %q", calls, left)
		}
		if err == nil {
			if calls < 8 {
				t.Errorf("it made %d calls only", calls)
			}
			return
		}
	}
}

// shared is a directory with a second, concurrent writer.
type shared struct {
	backupstore.Directory
	opens func(name string)
}

func (s shared) Open(ctx context.Context, name string) (backupstore.Content, error) {
	s.opens(name)
	return s.Directory.Open(ctx, name)
}

// Claim: if another node replaces an archive while a purge is rewriting it, the purge does not
// remove that node's file.
func TestPurge_NameOfAnother(t *testing.T) {
	p := backupstore.Directory(t.TempDir())
	f := withAgents(t, p, noon, nil, "a", "b")
	opened := 0
	s := shared{p, func(name string) {
		if name != f.Name {
			return
		}
		if opened++; opened == 2 {
			other := withAgents(t, p, noon.Add(time.Hour), nil, "c")
			if err := os.Rename(filepath.Join(string(p), other.Name), filepath.Join(string(p), f.Name)); err != nil {
				t.Fatal(err)
			}
		}
	}}
	if _, err := purge(nil, "a").In(t.Context(), s, f); err != nil {
		t.Fatal(err)
	}
	if left := agentsIn(t, p, nil); !slices.Equal(left, []string{"b", "c"}) {
		t.Errorf("there is %q", left)
	}
}

// Claim: a purge leaves the archive unchanged if the callback Purge.Gone returns an error. Method:
// make the callback fail during the scan, and during the rewrite.
func TestPurge_Unknown(t *testing.T) {
	errRead := errors.New("the store cannot be read")
	for fails := 1; fails <= 3; fails++ {
		p := backupstore.Directory(t.TempDir())
		f := withAgents(t, p, noon, nil, "a", "b")
		asked := 0
		half := backupstore.Purge{Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) {
			if asked++; asked == fails {
				return false, errRead
			}
			return id.Name == "a", nil
		}}
		if _, err := half.In(t.Context(), p, f); !errors.Is(err, errRead) {
			t.Errorf("answer %d fails: %v", fails, err)
		}
		if left := agentsIn(t, p, nil); !slices.Equal(left, []string{"a b"}) {
			t.Errorf("answer %d fails, and there is %q", fails, left)
		}
	}
}
