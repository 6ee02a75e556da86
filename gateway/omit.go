// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"net/http"
	"strconv"
)

// A client that limits its large transfers cannot know the size of a response in advance, and an abort
// comes too late for the bytes that are already on the link. So the client sends Max-Body-Size, and repeats
// the request in its turn if the node has omitted the body.
const (
	maxBodyHeader = "Max-Body-Size"
	omittedHeader = "Omitted-Body-Size"
	// unknownSize is the value of omittedHeader for a body that the node has not produced to its end.
	unknownSize = "*"
)

// maxBodySize returns the max size of the response body that a request accepts, if it sets a valid one.
// The size has 16 bits, because a node may have to buffer that many bytes.
func maxBodySize(r *http.Request) (size int, isSet bool) {
	text := r.Header.Get(maxBodyHeader)
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), err == nil
}

// omitBody responds with only the size of a body.
func omitBody(w http.ResponseWriter, size string) {
	h := w.Header()
	for _, name := range []string{"ETag", "Repr-Digest", "Content-Type", "Content-Range"} {
		h.Del(name)
	}
	h.Set("Cache-Control", "no-store")
	h.Set(omittedHeader, size)
	w.WriteHeader(http.StatusNoContent)
}
