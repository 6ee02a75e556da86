// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package console contains the files of the web console, which package gateway serves on each node.
//
// The console runs in the browser. It calls the HTTP API with the permissions of its user, and
// stores nothing on the server. Its source is in the directory src. `make generate NAME=console` writes the
// compiled files to the directory named built. That directory is committed, so that building Hawser
// does not require Node.js.
//
// States, names and labels are untrusted text. [File] therefore instructs browsers to run only the
// console's own script, and to send requests only to the console's node.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"sync"
	"time"
)

//go:embed built
var built embed.FS

// policy is the console's Content-Security-Policy. It lets the console load only its own files and
// contact only its own node. It also requires Trusted Types, so that not even a bug in the console
// can turn text into markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// kinds maps the extension of each served file to its content type.
var kinds = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", ".woff2": "font/woff2",
}

// File is a file of the console. It implements http.Handler.
type File struct {
	kind, tag string
	content   []byte
}

// Find returns the file for a URL path, or nil if there is none. The console's page is at "/".
func Find(urlPath string) *File { return files()[urlPath] }

// files loads the console's files on first use, because most commands of the program never need
// them.
var files = sync.OnceValue(func() map[string]*File {
	found := map[string]*File{}
	entries, err := fs.ReadDir(built, "built")
	if err != nil {
		panic(err) // the files are embedded in the program
	}
	for _, entry := range entries {
		content, err := fs.ReadFile(built, "built/"+entry.Name())
		if err != nil {
			panic(err)
		}
		kind, served := kinds[path.Ext(entry.Name())]
		if !served { // the font licences are not served
			continue
		}
		sum := sha256.Sum256(content)
		found["/"+entry.Name()] = &File{kind, `"` + hex.EncodeToString(sum[:8]) + `"`, content}
	}
	found["/"] = found["/index.html"]
	delete(found, "/index.html")
	return found
})

// ServeHTTP responds with the file. It makes browsers revalidate their cached copy on every use,
// because a node can be upgraded at any time.
func (f *File) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("ETag", f.tag)
	h.Set("Cache-Control", "no-cache")
	h.Set("Content-Security-Policy", policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
