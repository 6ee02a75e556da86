// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// handlerTransport serves requests in memory, so that a test can use virtual time.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	h(recorder, r)
	return recorder.Result(), nil
}

func TestBucket_RetryAfter(t *testing.T) {
	a, err := parseAddress("s3://backups?endpoint=http://storage.test", func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	})
	if err != nil {
		t.Fatal(err)
	}
	remove := func(t *testing.T, status int, retryAfter string) (took time.Duration, err error) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began, requests := time.Now(), 0
			err = a.open(handlerTransport(func(w http.ResponseWriter, _ *http.Request) {
				if requests++; requests == 1 {
					w.Header().Set("Retry-After", retryAfter)
					w.WriteHeader(status)
				}
			})).Remove(t.Context(), backupstore.File{Name: "archive"})
			took = time.Since(began)
		})
		return took, err
	}
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		if took, err := remove(t, status, "40"); err != nil || took != 40*time.Second {
			t.Errorf("status %d: %v after %v, want success after 40s", status, err, took)
		}
		if took, err := remove(t, status, "600"); err == nil || !strings.Contains(err.Error(), "retry after 10m") || took != 0 {
			t.Errorf("status %d: %v after %v, want an immediate error that names the delay", status, err, took)
		}
	}
}
