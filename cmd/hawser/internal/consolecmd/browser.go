// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consolecmd

import (
	"context"
	"errors"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"
)

// pageLifetime is the time that a browser gets to start and to read the redirect page.
const pageLifetime = 10 * time.Second

// openBrowser opens address in the user's browser. Other users can read the arguments of a process,
// so the browser gets a private file that redirects to address. openBrowser waits for pageLifetime,
// and then removes the file.
func openBrowser(ctx context.Context, getenv func(string) string, address string) error {
	command, err := browserCommand(getenv)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "hawser-console-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	page := filepath.Join(dir, "console.html")
	text := `<!doctype html><meta charset="utf-8"><meta http-equiv="refresh" content="0;url=` + html.EscapeString(address) + `"><title>Hawser</title>`
	if err := os.WriteFile(page, []byte(text), 0o600); err != nil {
		return err
	}
	browser := exec.Command(command[0], append(command[1:], page)...) // the browser outlives this process
	detach(browser)
	if err := browser.Start(); err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() { // if the browser keeps running, this goroutine runs until the process exits
		if err := browser.Wait(); err != nil {
			failed <- err
		}
	}()
	select {
	case err = <-failed:
	case <-ctx.Done():
	case <-time.After(pageLifetime):
	}
	return err
}

// browserCommand returns the command that opens a file in the browser.
func browserCommand(getenv func(string) string) ([]string, error) {
	switch browsers := filepath.SplitList(getenv("BROWSER")); {
	case len(browsers) > 0:
		return browsers[:1], nil
	case runtime.GOOS == "darwin":
		return []string{"open"}, nil
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}, nil
	}
	if _, err := exec.LookPath("xdg-open"); err != nil {
		return nil, errors.New("xdg-open is not installed, and $BROWSER is not set")
	}
	return []string{"xdg-open"}, nil
}
