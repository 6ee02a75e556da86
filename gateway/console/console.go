// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package console has the files of the web console, which package gateway serves on each node.
//
// The console is a program for browsers. It calls the HTTP API with the rights of its user, and
// stores nothing on the server. Its source is in src; `make console-build` writes the folder built,
// which is committed, so that nobody needs Node.js to build Hawser.
//
// States, names and labels are untrusted text. [File] therefore tells browsers to run only the
// console's own file, and to send requests only to the console's node.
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

// policy allows the console its own files and its own node. With trusted types, text cannot become
// markup even by a defect of the console.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// kinds are the types of the files that are served, by their extensions.
var kinds = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", ".woff2": "font/woff2",
}

// File is a file of the console. It implements http.Handler.
type File struct {
	kind, tag string
	content   []byte
}

// Find returns the file at the path of a URL, nil for none. The page itself is at "/".
func Find(urlPath string) *File { return files()[urlPath] }

// files are read when somebody first asks: most commands of the program never do.
var files = sync.OnceValue(func() map[string]*File {
	found := map[string]*File{}
	entries, err := fs.ReadDir(built, "built")
	if err != nil {
		panic(err) // they are part of the program
	}
	for _, entry := range entries {
		content, err := fs.ReadFile(built, "built/"+entry.Name())
		if err != nil {
			panic(err)
		}
		kind, served := kinds[path.Ext(entry.Name())]
		if !served { // the licences of the fonts
			continue
		}
		sum := sha256.Sum256(content)
		found["/"+entry.Name()] = &File{kind, `"` + hex.EncodeToString(sum[:8]) + `"`, content}
	}
	found["/"] = found["/index.html"]
	delete(found, "/index.html")
	return found
})

// ServeHTTP answers with the file. Browsers ask each time whether it has changed, since a node
// can be upgraded at any time.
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
