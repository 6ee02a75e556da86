// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Path style is used unless the vendor rejects it or the address disables it. The error for a
// rejected path style includes the fix. Method: resolve every host name to one test server.
func TestBucket_PathStyle(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Host, "backups.") {
			http.Error(w, "<Error><Code>PathStyleDomainForbidden</Code></Error>", http.StatusForbidden)
			return
		}
		_, _ = fmt.Fprint(w, "<Result></Result>")
	}))
	defer server.Close()
	here := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}}
	defer here.CloseIdleConnections()
	getenv := func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	}
	for query, pathStyle := range map[string]bool{"": true, "&path-style=true": true, "&path-style=false": false} {
		a, err := parseAddress("s3://backups/hawser?endpoint=http://storage.test"+query, getenv)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.open(here).List(t.Context()); (err != nil) != pathStyle || pathStyle && !strings.Contains(err.Error(), "add path-style=false") {
			t.Errorf("%q: %v", query, err)
		}
	}
	for query, pathStyle := range map[string]bool{
		"": false, "path-style=true": true, "endpoint=https://oss-cn-shanghai.aliyuncs.com": false, "endpoint=https://cos.ap-beijing.myqcloud.com:443": false,
		"endpoint=https://cos.ap-beijing.myqcloud.com&path-style=true": true, "endpoint=https://storage.googleapis.com": true,
	} {
		if a, err := parseAddress("s3://backups?"+query, getenv); err != nil || a.pathStyle != pathStyle {
			t.Errorf("%q: %+v, %v", query, a, err)
		}
	}
	if _, err := parseAddress("s3://backups?path-style=perhaps", getenv); err == nil {
		t.Error("path-style takes any word")
	}
}
