// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/config"
)

// drainAPI is how long requests to the HTTP API may go on when the node stops. Then they get
// an error that says whether something was executed.
const drainAPI = 3 * time.Second

// serveAPI has the node answer the HTTP API, and returns what ends that. In clear it answers
// outside of this machine only with --insecure.
func serveAPI(node *cluster.Node, cfg cluster.Config, hosts, origins []string) (end func(context.Context) error, err error) {
	isOpen := cfg.Insecure || isLoopback(cfg.HTTPAddr)
	if !isOpen && cfg.TLSCert == "" {
		const why = "the HTTP API is off, because --http-addr is not loopback and the node has no certificate; " +
			"--tls-cert and --tls-key turn it on for https, --insecure for plain HTTP"
		cfg.Logger.Warn(why, "http_addr", cfg.HTTPAddr)
		node.HandleHTTP(gateway.Off(why))
		return func(context.Context) error { return nil }, nil
	}
	if cfg.AdvertiseHost != "" {
		hosts = append(hosts, cfg.AdvertiseHost)
	}
	api, err := gateway.New(gateway.Config{
		Endpoint: node.ClientAddr(), Dial: node.DialClient, Hosts: hosts, Origins: origins, Logger: cfg.Logger.With("component", "http"),
		Advice: advice(), Traces: cfg.Traces,
	})
	if err != nil {
		return nil, err
	}
	if isOpen {
		node.HandleHTTP(api)
	} else {
		node.HandleHTTP(onlySecure(api))
	}
	return func(ctx context.Context) error {
		if node.Err() != nil {
			return nil // the process ends, whatever waits
		}
		ctx, cancel := context.WithTimeout(ctx, drainAPI)
		defer cancel()
		return api.Close(ctx)
	}, nil
}

func originFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: flagHTTPOrigin, Usage: "`ORIGINS` of web pages that may call the HTTP API, such as https://app.example.com, separated by commas or given repeatedly"}
}

// originsOf returns the origins of --http-origin.
func originsOf(c *cli.Context) ([]string, error) {
	origins, err := gateway.ParseOrigins(config.Split(c.StringSlice(flagHTTPOrigin)...))
	if err != nil {
		return nil, usageError("--" + flagHTTPOrigin + ": " + err.Error())
	}
	return origins, nil
}

// httpHostsOf returns the names of --http-host. It drops a port, because the node compares only the name.
func httpHostsOf(c *cli.Context) ([]string, error) {
	hosts := config.Addresses(c.StringSlice(flagHTTPHost)...)
	for i, host := range hosts {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		var err error
		if hosts[i], err = gateway.ASCIIHost(host); err != nil {
			return nil, usageErrorf("--%s: %v", flagHTTPHost, err)
		}
	}
	return hosts, nil
}

// advice is what the console says about conditions: the same as the doctor.
func advice() map[string]gateway.Advice {
	all := map[string]gateway.Advice{}
	for _, k := range cluster.Conditions() {
		all[k.Name] = gateway.Advice{Follows: k.Follows, Do: strings.Split(k.Do, "\n"), Runbook: manual + "alerts.md#" + k.Name}
	}
	return all
}

// onlySecure returns h for requests in TLS; it refuses others.
func onlySecure(h http.Handler) http.Handler {
	off := gateway.Off("this address serves plain HTTP only with --insecure; use https")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			off.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// isLoopback reports whether only this machine reaches an address.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}
