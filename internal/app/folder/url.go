// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/fileurl"
)

// Scheme is the prefix of a folder's URL.
const Scheme = "file:"

// MarkerFile is the name of the file that identifies a directory as a Hawser folder.
const MarkerFile = "hawser-folder"

// BackupFile is the name of the optional file in a folder that configures its scheduled backups.
const BackupFile = "backup.yaml"

var (
	escape       = regexp.MustCompile(`%[[:xdigit:]]{2}`)
	windowsDrive = regexp.MustCompile(`^/[A-Za-z]:`)
)

// Path returns the absolute path that a folder's URL names. In file:PATH the path is literal, except
// that a leading ~ is the home directory. In file:///PATH percent escapes are decoded. A relative
// path is resolved against base, or against the working directory if base is empty. Errors match
// hawser.ErrInvalid.
func Path(text, base string) (string, error) {
	text = config.Text(text)
	if !fileurl.Is(text) {
		return "", Invalidf("the URL of a folder must begin with file:, as in file:agents.hawser")
	}
	path := text[len(Scheme):]
	if rest, hasHost := strings.CutPrefix(path, "//"); hasHost {
		host, rest, _ := strings.Cut(rest, "/")
		if host != "" && !strings.EqualFold(host, "localhost") {
			return "", Invalidf("%s names a host; write file:PATH or file:///ABSOLUTE/PATH", text)
		}
		path = escape.ReplaceAllStringFunc("/"+rest, func(s string) string {
			decoded, _ := url.PathUnescape(s) // the pattern matches only valid escapes
			return decoded
		})
	}
	if runtime.GOOS == "windows" && windowsDrive.MatchString(path) {
		path = path[1:]
	}
	if path == "" || path == "/" {
		return "", Invalidf("%s names no folder; write for example file:agents.hawser", text)
	}
	if path == "~" || path[0] == '~' && os.IsPathSeparator(path[1]) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", Invalidf("cannot expand ~ in %s: %v", text, err)
		}
		path = home + path[1:]
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(base, path)
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return "", Invalidf("cannot resolve %s, because the working directory is not accessible: %v", text, err)
	}
	if strings.TrimSpace(path) != path { // the path could not be passed on as a URL, because white space around URLs is trimmed
		return "", Invalidf("the folder name in %s ends with white space", text)
	}
	return path, nil
}

// Invalidf returns an error that matches hawser.ErrInvalid and consists only of the message.
func Invalidf(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeInvalid, "", "", format, args...)
}
