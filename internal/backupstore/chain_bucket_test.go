// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/testutil"
)

// servedDirectory is a directory whose files are read through the client for buckets.
type servedDirectory struct {
	backupstore.Directory
	requests atomic.Int64
}

func (d *servedDirectory) RoundTrip(r *http.Request) (*http.Response, error) {
	d.requests.Add(1)
	w := httptest.NewRecorder()
	http.ServeFile(w, r, filepath.Join(d.String(), path.Base(r.URL.Path)))
	return w.Result(), nil
}

func (d *servedDirectory) Open(ctx context.Context, name string) (backupstore.Content, error) {
	b, err := s3.NewWithTransport("s3://backups?endpoint=http://storage.test", func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	}, d)
	if err != nil {
		return nil, err
	}
	return b.Open(ctx, name)
}

// Claim: merging and verifying a chain in a bucket takes a bounded number of requests per megabyte, and not one for
// each agent or change.
func TestOpenChain_RequestsFollowTheBytes(t *testing.T) {
	testutil.Long(t)
	for name, s := range map[string]chainSample{
		"small agents": {agents: 3000, versions: 1, size: 3000, work: 1, changed: 3},
		"forks":        {agents: 3000, versions: 1, size: 8000, changed: 3, hasForks: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := &servedDirectory{Directory: backupstore.Directory(t.TempDir())}
			base, last, _ := s.write(t, p)
			chain, err := backupstore.OpenChain(t.Context(), p, last, nil, increment.Selection{})
			if err != nil {
				t.Fatal(err)
			}
			merged := p.requests.Load()
			if err := errors.Join(backupstore.Verify(t.Context(), chain.Archive, func(context.Context, int64) error { return nil }), chain.Close()); err != nil {
				t.Fatal(err)
			}
			t.Logf("%d bytes took %d requests to merge, and %d in total", base.Size, merged, p.requests.Load())
			if p.requests.Load() > 25*(base.Size>>20) {
				t.Error("there were too many requests")
			}
		})
	}
}
