// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/config"
)

// apiDrainTimeout is the time that in-flight HTTP requests may take to finish when the node stops.
// Requests that take longer fail with an error that states whether they were executed.
const apiDrainTimeout = 3 * time.Second

// serveAPI enables the node's HTTP API, and returns a function that shuts it down. Plain HTTP is
// served on a non-loopback address only with --insecure.
func serveAPI(node *cluster.Node, cfg cluster.Config, hosts, origins []string) (end func(context.Context) error, err error) {
	isOpen := cfg.Insecure || isLoopback(cfg.HTTPAddr)
	if !isOpen && cfg.TLSCert == "" {
		const why = "the HTTP API is disabled, because --http-addr is not a loopback address and the node has no certificate; " +
			"set --tls-cert and --tls-key for HTTPS, or --insecure for plain HTTP"
		cfg.Logger.Warn(why, "http_addr", cfg.HTTPAddr)
		node.HandleHTTP(gateway.Off(why))
		return func(context.Context) error { return nil }, nil
	}
	if cfg.AdvertiseHost != "" {
		hosts = append(hosts, cfg.AdvertiseHost)
	}
	api, err := gateway.New(gateway.Config{
		Endpoint: node.ClientAddr(), Dial: node.DialClient, Local: node.LocalCalls(), OpenStream: node.OpenStream, Hosts: hosts, Origins: origins,
		Logger: cfg.Logger.With("component", "http"), Advice: conditionAdvice(), Traces: cfg.Traces, Cluster: node.Cluster, TestClock: node.TestClock(),
		Leadership: node.Leadership, Certificate: node.Certificate, Memory: availableMemory(), LargeStates: node.LargeStates(),
	})
	if err != nil {
		return nil, err
	}
	if isOpen {
		node.HandleHTTP(api)
	} else {
		node.HandleHTTP(requireTLS(api))
	}
	return func(ctx context.Context) error {
		if node.Err() != nil {
			return nil // the node has halted, so the process exits without draining
		}
		ctx, cancel := context.WithTimeout(ctx, apiDrainTimeout)
		defer cancel()
		return api.Close(ctx)
	}, nil
}

// OriginFlag returns the --http-origin flag.
func OriginFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: cmdutil.FlagHTTPOrigin, Usage: "`ORIGINS` of web pages that may call the HTTP API, such as https://app.example.com; comma-separated or repeated"}
}

// OriginsFromFlag parses --http-origin.
func OriginsFromFlag(c *cli.Context) ([]string, error) {
	origins, err := gateway.ParseOrigins(config.Split(c.StringSlice(cmdutil.FlagHTTPOrigin)...))
	if err != nil {
		return nil, cmdutil.UsageError("--" + cmdutil.FlagHTTPOrigin + ": " + err.Error())
	}
	return origins, nil
}

// httpHostsFromFlag returns the names in --http-host. It drops ports, because the node compares only
// names.
func httpHostsFromFlag(c *cli.Context) ([]string, error) {
	hosts := config.Addresses(c.StringSlice(flagHTTPHost)...)
	for i, host := range hosts {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		var err error
		if hosts[i], err = gateway.ASCIIHost(host); err != nil {
			return nil, cmdutil.UsageErrorf("--%s: %v", flagHTTPHost, err)
		}
	}
	return hosts, nil
}

// conditionAdvice returns the advice that the web console shows for each condition. The doctor
// prints the same advice.
func conditionAdvice() map[string]gateway.Advice {
	all := map[string]gateway.Advice{}
	for _, k := range cluster.Conditions() {
		all[k.Name] = gateway.Advice{Follows: k.Follows, Do: strings.Split(k.Do, "\n"), Runbook: cmdutil.DocsURL + "alerts.md#" + k.Name}
	}
	return all
}

// requireTLS passes TLS requests to h, and rejects all others.
func requireTLS(h http.Handler) http.Handler {
	off := gateway.Off("this address serves plain HTTP only with --insecure; use https")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			off.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// isLoopback reports whether address is reachable only from this machine.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}
