// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lossy

import (
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// maxInFlight is the number of reads that a delayed link carries in each direction. A full link blocks
// its sender.
const maxInFlight = 4096

// Delay returns a connection that relays to far with the given round trip. It also works in virtual
// time. Closing either connection ends the relay.
func Delay(far net.Conn, roundTrip time.Duration) net.Conn {
	near, inner := net.Pipe()
	go Relay(inner, far, roundTrip)
	return near
}

// Relay copies between a and b with the given round trip. When one of them ends, it closes both and returns.
func Relay(a, b net.Conn, roundTrip time.Duration) {
	var directions sync.WaitGroup
	directions.Go(func() { copyLate(a, b, roundTrip/2) })
	copyLate(b, a, roundTrip/2)
	directions.Wait()
}

// packet is the result of one read, with the time at which it arrives.
type packet struct {
	data []byte
	due  time.Time
}

func copyLate(to io.WriteCloser, from io.Reader, delay time.Duration) {
	link := make(chan packet, maxInFlight)
	go func() {
		defer close(link)
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			link <- packet{slices.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	for p := range link {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // after a failure, the other direction closes the sender
	}
	_ = to.Close()
}
