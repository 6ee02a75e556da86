// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// strictBucket is a fake S3 bucket that combines the restrictions of several vendors. It requires a
// checksum for each part, and rejects a signature that covers Accept-Encoding. It lists uploads
// only by their complete key, and forbids listing parts and aborting uploads. Each upload has one
// part, and its ID is its key.
type strictBucket struct {
	mu               sync.Mutex
	objects, uploads map[string][]byte
	begun            map[string]time.Time
}

func (b *strictBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	q, key := r.URL.Query(), strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/backups"), "/")
	refuse := func(status int, code string) { http.Error(w, "<Error><Code>"+code+"</Code></Error>", status) }
	answer := ""
	switch {
	case strings.Contains(r.Header.Get("Authorization"), "accept-encoding"):
		refuse(http.StatusForbidden, "SignatureDoesNotMatch")
		return
	case key == "" && q.Has("uploads"):
		for key := range b.uploads {
			if prefix := q.Get("prefix"); prefix == "" || prefix == key {
				answer += fmt.Sprintf("<Upload><Key>%[1]s</Key><UploadId>%[1]s</UploadId><Initiated>%s</Initiated></Upload>", key, b.begun[key].UTC().Format(time.RFC3339))
			}
		}
	case key == "":
		for key, content := range b.objects {
			answer += fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(content))
		}
	case q.Has("uploads"):
		b.uploads[key], b.begun[key], answer = nil, time.Now(), "<UploadId>"+key+"</UploadId>"
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "":
		refuse(http.StatusBadRequest, "InvalidRequest")
		return
	case r.Method == http.MethodPut:
		b.uploads[key] = body
	case r.Method == http.MethodPost:
		b.objects[key] = b.uploads[key]
		delete(b.uploads, key)
	case q.Has("uploadId"):
		refuse(http.StatusForbidden, "AccessDenied")
		return
	case b.objects[key] == nil:
		refuse(http.StatusNotFound, "NoSuchKey")
		return
	default:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b.objects[key]))
		return
	}
	_, _ = io.WriteString(w, "<Result>"+answer+"</Result>")
}

// Claim: a cluster writes archives to a bucket with the restrictions of all vendors, and continues
// after a dead node has left an upload that cannot be inspected or aborted. The commands list and
// read the archives.
func TestOperator_Bucket(t *testing.T) {
	testutil.Long(t)
	bucket := &strictBucket{objects: map[string][]byte{}, uploads: map[string][]byte{}, begun: map[string]time.Time{}}
	server := httptest.NewServer(bucket)
	t.Cleanup(server.Close)
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id=k\naws_secret_access_key=s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	query := "?endpoint=" + server.URL + "&credentials=" + keys
	f := startArchiving(t, 3, "s3://backups/hawser"+query, "--backup-every", "2s")
	var listed []snapshotcmd.BackupView
	archived := func(state string) {
		t.Helper()
		f.Want(t, cmdutil.ExitOK, state, "state", "save", "a")
		cmdtest.Await(t, "an archive has "+state, func() bool {
			listed = cmdtest.Decode[[]snapshotcmd.BackupView](t, f.Want(t, cmdutil.ExitOK, "", "backup", "list", "--backup-to", "s3://backups/hawser"+query, "-o", "json").Stdout)
			for _, v := range listed {
				if v.Complete {
					return f.Hawser(t, "", "snapshot", "extract", "s3://backups/hawser/"+v.Name+query, "a", "-f", "-").Stdout == state
				}
			}
			return false
		})
	}
	archived("the first save")
	died := time.Now().Add(-time.Hour)
	leftover := backupstore.Name(listed[0].Cluster, died)
	bucket.mu.Lock()
	bucket.uploads["hawser/"+leftover], bucket.begun["hawser/"+leftover] = nil, died
	bucket.mu.Unlock()
	archived("the second save")
	if got := f.Want(t, cmdutil.ExitOK, "", "backup", "list", "--backup-to", "s3://backups/hawser"+query); !strings.Contains(got.Stdout, leftover+" (unfinished)") {
		t.Errorf("the upload is not seen:\n%s", got.Stdout)
	}
}
