// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser/internal/config"
)

// Scheme is the prefix of bucket addresses.
const Scheme = "s3://"

// address is a bucket's configuration, from its URL and the environment.
type address struct {
	bucket string
	// prefix is "" or ends with a slash.
	prefix string
	// endpoint is the URL of the service. It is empty for Amazon S3.
	endpoint, region string
	// pathStyle puts the bucket name in the request path instead of the host name.
	pathStyle bool
	keys      keySource
	// usesChain selects the AWS SDK's chain of credentials instead of keys.
	usesChain bool
}

// hostedDomains lists vendors that reject path style: Alibaba, Tencent and Huawei.
var hostedDomains = []string{".aliyuncs.com", ".myqcloud.com", ".myhuaweicloud.com"}

// usesPathStyle reports whether requests to endpoint put the bucket name in the path. endpoint is
// empty for Amazon S3. chosen is the user's setting, which overrides the default unless it is
// empty. Path style is the default for services other than Amazon S3, because it needs no DNS name
// per bucket.
func usesPathStyle(endpoint *url.URL, chosen string) (bool, error) {
	if chosen != "" {
		pathStyle, err := strconv.ParseBool(chosen)
		if err != nil {
			return false, errors.New("path-style in the bucket address must be true or false")
		}
		return pathStyle, nil
	}
	host := strings.ToLower(endpoint.Hostname())
	return host != "" && !slices.ContainsFunc(hostedDomains, func(domain string) bool { return strings.HasSuffix(host, domain) }), nil
}

// parseAddress parses
// s3://BUCKET/PREFIX?endpoint=URL&region=REGION&credentials=FILE&path-style=BOOL, where auth=aws may
// replace credentials. Missing settings come from the standard AWS environment variables. Errors do
// not quote the address, because it may contain a key.
func parseAddress(text string, getenv func(string) string) (address, error) {
	variable := func(name string) string { return cleanKey(getenv(name)) }
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Scheme+"://" != Scheme || u.Host == "" {
		return address{}, errors.New("the bucket address must have the form s3://BUCKET/PREFIX")
	}
	if u.User != nil {
		return address{}, errors.New("the bucket address must not contain credentials: put them in a file, and add ?credentials=FILE")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return address{}, errors.New("the bucket address has an invalid query string")
	}
	for name, values := range query {
		if !slices.Contains([]string{"endpoint", "region", "credentials", "auth", "path-style"}, name) || len(values) != 1 {
			return address{}, errors.New("the bucket address accepts only the parameters endpoint, region, credentials, auth and path-style, each at most once")
		}
	}
	a := address{
		bucket:   u.Host,
		endpoint: cmp.Or(query.Get("endpoint"), variable("AWS_ENDPOINT_URL_S3"), variable("AWS_ENDPOINT_URL")),
		region:   cmp.Or(query.Get("region"), variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"), "us-east-1"),
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		a.prefix = prefix + "/"
	}
	e, err := url.Parse(a.endpoint)
	if a.endpoint != "" && (err != nil || e.Host == "" || e.Scheme != "http" && e.Scheme != "https" || e.User != nil) {
		return address{}, errors.New("the bucket endpoint must be a URL such as https://storage.example.com:9000, without credentials")
	}
	if a.pathStyle, err = usesPathStyle(e, query.Get("path-style")); err != nil {
		return address{}, err
	}
	if query.Has("auth") {
		if query.Get("auth") != "aws" || query.Has("credentials") {
			return address{}, errors.New("auth in the bucket address must be aws, and cannot be combined with credentials")
		}
		a.usesChain = true
		return a, nil
	}
	a.keys = keySource{file: query.Get("credentials"), profile: cmp.Or(variable("AWS_PROFILE"), "default")}
	if a.keys.file == "" {
		own := keys{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN")}
		if own.id != "" && own.secret != "" {
			a.keys.static = &own
		}
		a.keys.file = config.Text(getenv("AWS_SHARED_CREDENTIALS_FILE"))
	}
	if home, err := os.UserHomeDir(); a.keys.file == "" && err == nil {
		a.keys.file = filepath.Join(home, ".aws", "credentials")
	}
	return a, nil
}

// String returns the address without its query.
func (a address) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s%s/%s", Scheme, a.bucket, a.prefix), "/")
}
