// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Bucket serves the in-memory S3 bucket "backups" on port 9000. "make suite NAME=kubernetes" runs it in a pod.
package main

import (
	"net/http"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

func main() {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		panic(err)
	}
	server := http.Server{Addr: ":9000", Handler: gofakes3.New(backend).Server(), ReadHeaderTimeout: time.Minute}
	panic(server.ListenAndServe())
}
