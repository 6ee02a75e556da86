// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// uploading returns the number of upload slots in use.
func uploading(s *Service) int { return len(s.uploads) + len(s.slowUploads) }

// steadySender is a request stream that delivers the same part again and again, each time after the
// delay of its slowStream.
type steadySender struct {
	*slowStream
	part *hawserv1.SavePartsRequest
}

func (s steadySender) Recv() (*hawserv1.SavePartsRequest, error) { return s.part, s.move() }

// Claim: slow or stalled senders of multi-part saves block a fast sender for at most a few seconds.
// The first 16 slow senders may continue, and the service ends the streams of any further slow
// senders. Fast senders are not interrupted.
func TestUpload_SlowSendersReleaseSlots(t *testing.T) {
	part := partMessage(make([]byte, record.PartSize))
	for name, slow := range map[string]time.Duration{"slow": time.Second, "stalled": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := New(nil)
			var senders sync.WaitGroup
			// wave starts maxUploads saves that send 100 parts each. It returns the number of these
			// saves that the service admits at first but rejects later.
			wave := func(after time.Duration) (refused int) {
				ended := make(chan error, maxUploads)
				for range maxUploads {
					u, err := s.admit(steadySender{tapped(t, hawserv1.State_SaveParts_FullMethodName, after), part})
					if err != nil {
						t.Fatalf("%s: %v", name, err)
					}
					senders.Go(func() {
						defer u.close()
						for n := 0; n < 100 && err == nil; n++ {
							_, err = u.next()
						}
						ended <- err
					})
				}
				if _, err := s.admit(nil); !errors.Is(err, hawser.ErrOverloaded) {
					t.Errorf("%s: one sender too many got %v", name, err)
				}
				time.Sleep(11 * time.Second)
				for len(ended) > 0 {
					if errors.Is(<-ended, hawser.ErrOverloaded) {
						refused++
					}
				}
				return refused
			}
			if first, second, fast := wave(slow), wave(slow), wave(100*time.Millisecond); first != 0 || second != maxUploads || fast != 0 {
				t.Errorf("%s: refused were %d of the first slow senders, %d of the second, and %d fast senders", name, first, second, fast)
			}
			senders.Wait()
			if n := uploading(s); n != 0 {
				t.Errorf("%s: %d places stay taken", name, n)
			}
		})
	}
}
