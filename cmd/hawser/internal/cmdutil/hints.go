// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// withCause prefixes the error of a call that no node executed with its cause: the connection
// limit, a proxy or TLS. The cause would otherwise appear only at the end of a long message.
// withCause returns nil if the cause is unknown.
func withCause(err error, endpoints []string) error {
	if hawser.ReasonOf(err) == hawser.ReasonConnectionLimit {
		return WithHint(fmt.Errorf("the node has reached its connection limit: %w", err),
			"add more nodes to --endpoints, close unused clients, or raise the node's open file limit (ulimit -n, LimitNOFILE)")
	}
	if proxy := proxyFor(endpoints); proxy != "" {
		return WithHint(fmt.Errorf("through the proxy %s from HTTPS_PROXY: %w", proxy, err),
			"if the nodes need no proxy, add their names or addresses to NO_PROXY; tried %s", strings.Join(endpoints, ", "))
	}
	return nil
}

// proxyFor returns the URL of the proxy for one of the endpoints, with its password redacted, or ""
// if there is no proxy.
func proxyFor(endpoints []string) string {
	for _, address := range endpoints {
		proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
		if err == nil && proxy != nil {
			return proxy.Redacted()
		}
	}
	return ""
}

// TLSCause maps the text of a TLS error to its cause and to advice.
type TLSCause struct{ Text, Cause, Advice string }

// MsgCertificateExpired is part of the X.509 error for a certificate outside its validity period.
const MsgCertificateExpired = "certificate has expired or is not yet valid"

// tlsCauses lists the known errors of gRPC, TLS and X.509. They are matched by text, because gRPC
// does not preserve their types.
var tlsCauses = []TLSCause{
	{
		"remote error: tls: expired certificate",
		"the node rejected the client certificate, which has expired or is not valid yet",
		"renew the files of --" + FlagClientCert + " and --" + FlagClientKey + ", or correct the clock of the node's machine",
	},
	{
		"error reading server preface",
		"the node closed a connection without TLS, so it probably requires TLS or has too many clients",
		"set --tls-ca (HAWSER_TLS_CA) to the CA certificate that signed the node's --tls-cert, or to \"system\"",
	},
	{
		"first record does not look like a TLS handshake",
		"the node does not use TLS, but --tls-ca (HAWSER_TLS_CA) requires it",
		"omit --tls-ca, or start the nodes with --tls-cert and --tls-key",
	},
	{
		MsgCertificateExpired,
		"the certificate of the node has expired or is not valid yet",
		"renew the files of the node's --tls-cert and --tls-key, or correct the clock of this machine",
	},
	{
		"certificate signed by unknown authority",
		"the certificate of the node is not signed by an authority in --tls-ca (HAWSER_TLS_CA)",
		"set --tls-ca to the CA certificate that signed the node's certificate",
	},
	{
		"x509: ", // this entry matches the only remaining X.509 error, a host name mismatch
		"the certificate of the node is not valid for its address in --endpoints",
		"use a name or address that the certificate lists, or issue a certificate for this address",
	},
}

// FindTLSCause returns the TLS problem that caused err, or nil if err has another cause.
func FindTLSCause(err error) *TLSCause {
	_, text, isConnection := strings.Cut(err.Error(), `connection error: desc = "`)
	if !isConnection {
		return nil
	}
	for i, c := range tlsCauses {
		if strings.Contains(text, c.Text) {
			return &tlsCauses[i]
		}
	}
	return nil
}

// withTLSCause prefixes err with its TLS cause, if it has one.
func withTLSCause(err error) error {
	if c := FindTLSCause(err); c != nil {
		return WithHint(fmt.Errorf("%s: %w", c.Cause, err), "%s", c.Advice)
	}
	return err
}

// ShellQuote joins words into a string that a shell parses back into the same words.
func ShellQuote(words []string) string { return string(hawser.Suggest("", nil, words...)) }

// Suggest returns a suggested command with name as its argument. It repeats --namespace if the
// current command has that flag.
func Suggest(c *cli.Context, command, name string, flags ...string) hawser.Suggestion {
	if c.IsSet(FlagNamespace) {
		flags = append(flags, "--"+FlagNamespace, c.String(FlagNamespace))
	}
	return hawser.Suggest(command, []string{name}, flags...)
}

// msgUnknownMethod is part of gRPC's error for a method that the node does not implement.
const msgUnknownMethod = "unknown method"

// Explain adds advice for the user to the error of a call. It returns nil for nil.
func Explain(err error, endpoints []string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hawser.ErrOutcomeUnknown):
		return err
	case hawser.CodeOf(err) == hawser.CodeOverloaded:
		return err // a node is reachable, and its error already names the exceeded limit
	case errors.Is(err, hawser.ErrUnauthenticated):
		return WithHint(err, "set --%s or HAWSER_TOKEN_FILE to your token file; an administrator can create a token: hawser token create NAME", FlagTokenFile)
	case errors.Is(err, hawser.ErrWrongCluster):
		return WithHint(err, "--endpoints or HAWSER_ENDPOINTS contains nodes of another cluster; remove them, or select a cluster with --cluster or HAWSER_CLUSTER")
	case errors.Is(err, wire.ErrSlowNode):
		return WithHint(err, "increase --%s to wait longer; \"hawser cluster status\" shows whether the cluster has a leader", FlagTimeout)
	case errors.Is(err, hawser.ErrUnavailable) && isNodeWaiting(err):
		return err // a node has responded, and the error explains what it is waiting for
	case errors.Is(err, hawser.ErrUnavailable) && hawser.ReasonOf(err) == hawser.ReasonFeatureLevel:
		return WithHint(err, "\"hawser cluster members\" shows the version of each node")
	case errors.Is(err, hawser.ErrUnavailable), errors.Is(err, hawser.ErrDeadline), errors.Is(err, context.DeadlineExceeded):
		if hawser.ReasonOf(err) == hawser.ReasonNoLeader {
			return WithHint(err, "\"hawser cluster status\" shows which nodes are down; read-only commands work without a leader if you add --%s", FlagStale)
		}
		if reason := withCause(err, endpoints); reason != nil {
			return reason
		}
		return WithHint(err, "tried %s; check that nodes are running there (hawser server, or hawser dev for a local cluster)\n"+
			"and that --endpoints or HAWSER_ENDPOINTS is correct", strings.Join(endpoints, ", "))
	}
	return err
}

// hasNodeReason reports whether a node has responded that it cannot serve requests, for example
// because it has no leader. A longer timeout would not help in that case.
func hasNodeReason(err error) bool {
	return isNodeWaiting(err) || hawser.ReasonOf(err) == hawser.ReasonNoLeader
}

// isNodeWaiting reports whether a node has responded that it waits for its cluster or for a restore.
func isNodeWaiting(err error) bool {
	waits := []hawser.Reason{hawser.ReasonStarting, hawser.ReasonNotInCluster, hawser.ReasonSecretDiffers, hawser.ReasonAwaitsArchive}
	return slices.Contains(waits, hawser.ReasonOf(err))
}
