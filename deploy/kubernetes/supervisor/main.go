// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command supervisor supervises a Deployment from a pod, for the Kubernetes test.
//
// Usage: supervisor AGENT DEPLOYMENT. The Deployment's pods have the label app=DEPLOYMENT.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// account is the directory in which Kubernetes mounts the pod's service account.
const account = "/var/run/secrets/kubernetes.io/serviceaccount/"

func main() {
	if err := run(os.Args[1:]); err != nil {
		slog.New(slog.NewTextHandler(os.Stderr, nil)).Error("the supervisor has failed", "error", err)
		os.Exit(1) //nolint:forbidigo // this is a program
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: supervisor AGENT DEPLOYMENT")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	subject, err := inCluster(args[1])
	if err != nil {
		return err
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return recovery.Supervise(ctx, recovery.Config{Agent: args[0], Client: conn, Subject: subject})
}

// inCluster returns the subject for a Deployment in the pod's own namespace.
func inCluster(deployment string) (*recovery.Kubernetes, error) {
	roots, err := tlsutil.Pool(account + "ca.crt")
	if err != nil {
		return nil, err
	}
	namespace, err := os.ReadFile(account + "namespace")
	if err != nil {
		return nil, err
	}
	server := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")) //nolint:forbidigo // this is a program
	return &recovery.Kubernetes{
		Server: "https://" + server,
		Client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}},
		Token: func() (string, error) {
			token, err := os.ReadFile(account + "token")
			return string(token), err
		},
		Namespace: string(namespace), Deployment: deployment, Selector: "app=" + deployment,
	}, nil
}
