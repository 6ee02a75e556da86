// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Link puts a host 100 ms from this process's network, behind a link of 20 Mbit/s, until its input ends. It
// prints one line of JSON; see Host in hosts.py.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"time"

	"github.com/hawserdb/hawser/jepsen/faultnet"
)

const (
	far, near      = 0, 1
	roundTrip      = 100 * time.Millisecond
	bytesPerSecond = 20_000_000 / 8
)

func main() {
	lan, err := faultnet.New(1, 1)
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(serve(lan), lan.Close()); err != nil {
		log.Fatal(err)
	}
}

func serve(lan *faultnet.LAN) error {
	lan.Degrade([][2]int{{far, near}, {near, far}}, faultnet.Quality{Delay: roundTrip / 2, Rate: bytesPerSecond})
	host := map[string]any{"within": lan.Within(far), "nodes_address": lan.Address(near)}
	if err := json.NewEncoder(os.Stdout).Encode(host); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}
