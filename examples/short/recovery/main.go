// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recovery reads pages from $MODEL, and has no code to handle failures. Its supervisor
// distinguishes crashes, hangs and lack of memory:
//
//	hawser agent run short/recovery --restart on-failure -- PROGRAM
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	ctx, reader := context.Background(), demo.Dial().Agent(os.Getenv("HAWSER_AGENT"))
	pages, err := client.RestoreJSON[int](ctx, reader)
	if !errors.Is(err, hawser.ErrNotFound) {
		demo.Check(err)
	}
	for {
		_, err := demo.Get(ctx, os.Getenv("MODEL"))
		demo.Check(err)
		pages++
		_, err = client.SaveJSON(ctx, reader, pages)
		demo.Check(err)
		fmt.Println("page", pages, "by", os.Getpid())
	}
}
