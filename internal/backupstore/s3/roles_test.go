// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// mockCloud serves STS, a container's credentials and an empty bucket on loopback. The bucket
// accepts only the latest credentials.
type mockCloud struct {
	url string
	// lifetime is the lifetime of new credentials, and issued counts them.
	lifetime, issued atomic.Int64
}

// startCloud also hides the machine's own AWS settings, and switches off the metadata service and
// the lookup of names.
func startCloud(t *testing.T) *mockCloud {
	t.Helper()
	c := &mockCloud{}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.url = server.URL
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", c.url)
	t.Setenv("AWS_ENDPOINT_URL_STS", c.url) // the chain ignores AWS_ENDPOINT_URL
	system := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = system })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the test must contact only its mock")
	}}
	setFile(t, "AWS_CONFIG_FILE", "")
	setFile(t, "AWS_SHARED_CREDENTIALS_FILE", "")
	return c
}

// setFile sets a variable to the path of a new file.
func setFile(t *testing.T, variable, content string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(variable, path)
}

func (c *mockCloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const (
		fromSTS = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>id</AccessKeyId><SecretAccessKey>key</SecretAccessKey><SessionToken>session%d</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
		fromAgent = `{"AccessKeyId": "id", "SecretAccessKey": "key", "Token": "session%d", "Expiration": %q}`
	)
	expires := time.Now().Add(time.Duration(c.lifetime.Load())).UTC().Format(time.RFC3339)
	switch {
	case r.PostFormValue("WebIdentityToken") == "pod-token":
		_, _ = fmt.Fprintf(w, fromSTS, c.issued.Add(1), expires)
	case r.Header.Get("Authorization") == "pod-token":
		_, _ = fmt.Fprintf(w, fromAgent, c.issued.Add(1), expires)
	case r.Header.Get("X-Amz-Security-Token") == fmt.Sprint("session", c.issued.Load()):
		_, _ = fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

func (c *mockCloud) bucket(t *testing.T, query string) *Bucket {
	t.Helper()
	b, err := New("s3://backups?endpoint="+c.url+query, os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Claim: only a bucket with auth=aws uses a pod's role. It renews expired credentials, and reuses
// valid ones.
func TestRoles_OfAPod(t *testing.T) {
	for _, kind := range []string{"web identity", "container"} {
		t.Run(kind, func(t *testing.T) {
			cloud := startCloud(t)
			if kind == "container" {
				t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", cloud.url)
				setFile(t, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "pod-token")
			} else {
				t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backups")
				setFile(t, "AWS_WEB_IDENTITY_TOKEN_FILE", "pod-token")
			}
			if _, err := cloud.bucket(t, "").List(t.Context()); err == nil {
				t.Error("a bucket without auth=aws found credentials")
			}
			b := cloud.bucket(t, "&auth=aws")
			if n := cloud.issued.Load(); n != 0 {
				t.Fatalf("%d credentials were requested before the first call with auth=aws", n)
			}
			list := func() (issued int64) {
				if _, err := b.List(t.Context()); err != nil {
					t.Fatal(err)
				}
				return cloud.issued.Load()
			}
			expired := list()
			cloud.lifetime.Store(int64(time.Hour))
			list()
			if n := list() - expired; n != 1 {
				t.Errorf("got %d renewals, want 1", n)
			}
		})
	}
}

// Claim: a failure of the chain names the option, reveals no key, and does not look like a missing
// backup.
func TestRoles_Failures(t *testing.T) {
	for name, profile := range map[string]string{
		"no role":            "",
		"missing token file": "role_arn = arn:aws:iam::123456789012:role/backups\nweb_identity_token_file = missing",
		"malformed output":   "credential_process = echo SECRET",
	} {
		t.Run(name, func(t *testing.T) {
			cloud := startCloud(t)
			setFile(t, "AWS_CONFIG_FILE", "[default]\n"+profile+"\n")
			_, err := cloud.bucket(t, "&auth=aws").List(t.Context())
			if err == nil || !strings.Contains(err.Error(), "auth=aws") {
				t.Fatalf("got %v, want an error that names auth=aws", err)
			}
			if strings.Contains(err.Error(), "SECRET") {
				t.Errorf("the error contains a key: %v", err)
			}
			if errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the error matches fs.ErrNotExist: %v", err)
			}
		})
	}
}

// Claim: an address with an unclear source of credentials is rejected.
func TestRoles_InvalidAddresses(t *testing.T) {
	for _, query := range []string{"auth=", "auth=gcp", "auth=aws&credentials=file"} {
		if _, err := parseAddress("s3://backups?"+query, func(string) string { return "" }); err == nil {
			t.Errorf("%s was accepted", query)
		}
	}
}
