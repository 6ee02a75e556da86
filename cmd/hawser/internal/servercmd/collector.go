// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

const (
	// maxSpans is the max size of the queue of spans to export. The limit matters because the whole
	// queue is allocated at startup.
	maxSpans = 1 << 24
	// maxTraceMillis is the max delay or timeout, in milliseconds, that an OTEL_ variable may set.
	maxTraceMillis = 1<<31 - 1
	// collectorTimeoutMillis is the default timeout of one request to the collector.
	collectorTimeoutMillis = 10_000
)

var headerName = regexp.MustCompile("^[[:alnum:]!#$%&'*+.^_`|~-]+$")

// collectorConfig describes how to send spans to a collector. The node parses the OTEL_ variables
// itself, because OpenTelemetry logs invalid values, which may be secrets, and panics on some.
type collectorConfig struct {
	headers map[string]string
	client  *http.Client
	batch   []sdktrace.BatchSpanProcessorOption
	// secrets lists the credentials to redact from logged errors. A collector may repeat them in
	// its response.
	secrets []string
}

// newCollectorConfig returns the configuration for the collector at address, and an error that
// names every invalid variable. The configuration is usable even if there is an error, because it
// omits the invalid values.
func newCollectorConfig(address *url.URL, getenv func(string) string) (collectorConfig, error) {
	v := &otelVariables{getenv: getenv}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute, TLSClientConfig: v.tls()}
	c := collectorConfig{
		headers: v.headers(),
		client: &http.Client{
			Transport: queryTransport{transport, address.Host, address.RawQuery},
			Timeout:   time.Duration(v.number(v.exporter("TIMEOUT"), 0, maxTraceMillis, collectorTimeoutMillis)) * time.Millisecond,
		},
	}
	queue := v.number("OTEL_BSP_MAX_QUEUE_SIZE", 0, maxSpans, sdktrace.DefaultMaxQueueSize)
	c.batch = []sdktrace.BatchSpanProcessorOption{
		sdktrace.WithMaxQueueSize(queue),
		sdktrace.WithMaxExportBatchSize(min(queue, v.number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 0, maxSpans, sdktrace.DefaultMaxExportBatchSize))),
		sdktrace.WithBatchTimeout(time.Duration(v.number("OTEL_BSP_SCHEDULE_DELAY", 1, maxTraceMillis, sdktrace.DefaultScheduleDelay)) * time.Millisecond),
	}
	if address.User != nil {
		password, _ := address.User.Password()
		c.headers["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(address.User.Username()+":"+password))
		c.secrets = append(c.secrets, cmp.Or(password, address.User.Username()))
	}
	for _, value := range c.headers {
		c.secrets = append(c.secrets, value[strings.LastIndex(value, " ")+1:]) // keep only the last word, so that "Bearer TOKEN" yields TOKEN
	}
	for _, values := range address.Query() {
		c.secrets = append(c.secrets, values...)
	}
	c.secrets = append(c.secrets, address.RawQuery)
	slices.SortFunc(c.secrets, func(a, b string) int { return len(b) - len(a) }) // longest first, because one secret may contain another
	return c, errors.Join(v.errs...)
}

// redact returns text with the collector's credentials hidden.
func (c collectorConfig) redact(text string) string {
	const minSecret = 4 // redacting shorter values, such as a tenant number, would also hide status codes
	for _, secret := range c.secrets {
		if len(secret) >= minSecret {
			text = strings.ReplaceAll(text, secret, config.Hidden)
		}
	}
	return text
}

// queryTransport restores the query string of the collector's URL on each request, because
// OpenTelemetry's exporter drops it.
type queryTransport struct {
	next        http.RoundTripper
	host, query string
}

// RoundTrip implements http.RoundTripper.
func (t queryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == t.host && r.URL.RawQuery == "" { // do not send the query to another host after a redirect
		r = r.Clone(r.Context())
		r.URL.RawQuery = t.query
	}
	return t.next.RoundTrip(r)
}

// otelVariables reads OTEL_ variables and collects their errors. No error quotes a value.
type otelVariables struct {
	getenv func(string) string
	errs   []error
}

func (v *otelVariables) get(name string) string { return config.Text(v.getenv(name)) }

// exporter returns the name of the OTEL_ variable with the given suffix. It returns the
// trace-specific name if that variable is set, and the general name otherwise.
func (v *otelVariables) exporter(suffix string) string {
	if name := "OTEL_EXPORTER_OTLP_TRACES_" + suffix; v.get(name) != "" {
		return name
	}
	return "OTEL_EXPORTER_OTLP_" + suffix
}

func (v *otelVariables) number(name string, low, high, fallback int) int {
	text := v.get(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < low || n > high {
		v.errs = append(v.errs, fmt.Errorf("%s must be an integer between %d and %d", name, low, high))
		return fallback
	}
	return n
}

func (v *otelVariables) headers() map[string]string {
	variable, headers := v.exporter("HEADERS"), map[string]string{}
	for i, entry := range strings.Split(v.get(variable), ",") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		name, encoded, isPair := strings.Cut(entry, "=")
		value, err := url.PathUnescape(encoded)
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if err != nil || !isPair || !headerName.MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			v.errs = append(v.errs, fmt.Errorf("entry %d of %s is invalid: expected name=value with a percent-encoded value", i+1, variable))
			continue
		}
		headers[http.CanonicalHeaderKey(name)] = value
	}
	return headers
}

func (v *otelVariables) tls() *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if name := v.exporter("CERTIFICATE"); v.get(name) != "" {
		var err error
		if config.RootCAs, err = tlsutil.Pool(v.get(name)); err != nil {
			v.errs = append(v.errs, fmt.Errorf("%s must be the path of a readable PEM file with certificates", name))
		}
	}
	if cert, key := v.exporter("CLIENT_CERTIFICATE"), v.exporter("CLIENT_KEY"); v.get(cert) != "" && v.get(key) != "" {
		if pair, err := tlsutil.KeyPair(v.get(cert), v.get(key)); err != nil {
			v.errs = append(v.errs, fmt.Errorf("%s and %s must be the paths of readable PEM files with a certificate and its key", cert, key))
		} else {
			config.Certificates = []tls.Certificate{*pair}
		}
	}
	return config
}
