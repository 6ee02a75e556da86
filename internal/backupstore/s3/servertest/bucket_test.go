// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
)

const (
	keyID, secret = "AKIDEXAMPLE", "a-secret-that-nobody-may-see"
	ours          = "3f2a9c1d"
)

// serve starts a server with the bucket "backups", and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(server.Close)
	return server.URL
}

// open returns a bucket whose credentials are in a file.
func open(t *testing.T, place, endpoint string) *s3.Bucket {
	t.Helper()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[other]\naws_access_key_id=x\n[default]\naws_access_key_id = "+keyID+"\naws_secret_access_key = "+secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := s3.New("s3://"+place+"?endpoint="+endpoint+"&credentials="+file, func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func list(t *testing.T, b *s3.Bucket) (complete, unfinished []backupstore.File) {
	t.Helper()
	complete, unfinished, err := backupstore.List(t.Context(), b, ours)
	if err != nil {
		t.Fatal(err)
	}
	return complete, unfinished
}

// A multi-part file reads back correctly at any offset. It is listed as unfinished until committed,
// and cannot be overwritten afterwards. A discarded upload leaves nothing.
func TestBucket_Files(t *testing.T) {
	b := open(t, "backups/hawser", serve(t))
	content := make([]byte, 70<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(content)
	name := backupstore.Name(ours, time.Now())
	write := func(end error) error {
		return backupstore.Write(t.Context(), b, name, nil, func(f io.Writer) error {
			for rest := content; len(rest) > 0; {
				n := min(len(rest), 1<<20)
				if _, err := f.Write(rest[:n]); err != nil {
					return err
				}
				rest = rest[n:]
			}
			complete, unfinished := list(t, b)
			if len(complete) != 0 || len(unfinished) != 1 || unfinished[0].Size != 64<<20 || time.Since(unfinished[0].Changed) > time.Minute {
				t.Errorf("meanwhile there are %+v and %+v", complete, unfinished)
			}
			return end
		})
	}
	refusal := errors.New("refused")
	if err := write(refusal); !errors.Is(err, refusal) {
		t.Error(err)
	}
	if complete, unfinished := list(t, b); len(complete)+len(unfinished) > 0 {
		t.Errorf("left: %+v, %+v", complete, unfinished)
	}
	if err := write(nil); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Create(t.Context(), name); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second one: %v", err)
	}
	f, err := b.Open(t.Context(), name)
	if err != nil || f.Size() != int64(len(content)) {
		t.Fatal(err)
	}
	read, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err != nil || !bytes.Equal(read, content) {
		t.Errorf("it came back as another, with %d bytes: %v", len(read), err)
	}
	for _, off := range []int{0, 1<<20 - 3, 33 << 20, len(content) - 9} {
		piece := make([]byte, 9)
		if _, err := f.ReadAt(piece, int64(off)); err != nil || !bytes.Equal(piece, content[off:off+9]) {
			t.Errorf("at %d: %v", off, err)
		}
	}
	if n, err := f.ReadAt(make([]byte, 9), f.Size()-4); n != 4 || !errors.Is(err, io.EOF) {
		t.Errorf("beyond the end: %d, %v", n, err)
	}
	if _, err := b.Open(t.Context(), "missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing one: %v", err)
	}

	// An abandoned upload is removed like a file.
	if _, err := b.Create(t.Context(), backupstore.Name(ours, time.Now().Add(time.Hour))); err != nil {
		t.Fatal(err)
	}
	complete, unfinished := list(t, b)
	for _, f := range append(complete, unfinished...) {
		for range 2 {
			if err := b.Remove(t.Context(), f); err != nil {
				t.Error(err)
			}
		}
	}
	if complete, unfinished := list(t, b); len(complete)+len(unfinished) > 0 {
		t.Errorf("left: %+v, %+v", complete, unfinished)
	}
}

// A cluster writes archives into a bucket, and removes old ones.
func TestBucket_OfACluster(t *testing.T) {
	b := open(t, "backups", serve(t))
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: b, Every: time.Second, Keep: 2 * time.Second}
	}))
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
		t.Fatal(err)
	}
	var first backupstore.File
	c.Eventually("an archive has the agent", func() error {
		complete, _, err := backupstore.List(t.Context(), b, "")
		if err != nil || len(complete) == 0 {
			return errors.Join(errors.New("there is none"), err)
		}
		a, done, err := backupstore.Open(t.Context(), b, complete[0].Name, nil)
		if err != nil {
			return err
		}
		if a.Summary().Agents != 1 {
			err = errors.New(complete[0].Name + " has no agent")
		}
		first = complete[0]
		return errors.Join(err, done())
	})
	c.Eventually("it is removed when it is old", func() error {
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte(time.Now().String()), client.Overwrite()); err != nil {
			return err // the save above is needed, because the cluster writes a new archive only after a change
		}
		f, err := b.Open(t.Context(), first.Name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return errors.Join(errors.New("it is there"), err, f.Close())
	})
}

// Errors name the problem and contain no credentials. Missing credentials cause no network lookup.
func TestBucket_Errors(t *testing.T) {
	endpoint := serve(t)
	_, err := open(t, "missing", endpoint).List(t.Context())
	if err == nil || !strings.Contains(err.Error(), "s3://missing: list archives") || strings.Contains(err.Error(), secret) || strings.Contains(err.Error(), keyID) {
		t.Errorf("a bucket that is missing: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	t.Setenv("HOME", t.TempDir())
	b, err := s3.New("s3://backups?endpoint="+endpoint, func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.List(ctx); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials: %v", err)
	}
}
