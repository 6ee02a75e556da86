#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Publishes the Go modules of HEAD to a module proxy in a temporary folder, with the commands of
# docs/releasing.md. Then uses them as a user would: outside the checkout, and without `replace`.
set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD
go=${GO:-go}
module=github.com/hawserdb/hawser
nested=(sdk/eino examples/postgres examples/assistant)
VERSION=$(sed -n 's/^const releaseVersion = "\(.*\)"$/\1/p' cmd/hawser/version.go)
temporary=$(mktemp -d)
trap 'chmod -R u+w "$temporary" && rm -rf "$temporary"' EXIT

first_block() { # LANGUAGE FILE: prints the first code block in that language
	sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`\`\`\$/q;/^\`\`\`/!p}" "$checkout/$2"
}

new_project() { # NAME
	mkdir "$temporary/$1"
	cd "$temporary/$1"
	"$go" mod init "example.com/$1"
}

# Only this step may use the network. It puts the dependencies, verified by go.sum, into the user's cache.
for folder in . "${nested[@]}"; do "$go" -C "$folder" mod tidy -diff; done

echo "tagging a clone"
git clone -q --bare --shared --no-tags . "$temporary/origin"
git clone -q --shared "$temporary/origin" "$temporary/clone"
(cd "$temporary/clone" && first_block sh docs/releasing.md | VERSION=$VERSION bash -eu)

# The go command packs the modules from the tags, as a public proxy does. Its download cache has the
# layout of a proxy. The unpublished versions must stay out of the user's own cache.
echo "filling the proxy"
others=file://$("$go" env GOMODCACHE)/cache/download
export GOSUMDB=off GONOPROXY=none GOWORK=off
cd "$temporary"
for path in "$module" "${nested[@]/#/$module/}"; do
	GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$temporary/origin.insteadOf" GIT_CONFIG_VALUE_0="https://$module" \
		GIT_ALLOW_PROTOCOL=file GOPROXY=direct GOMODCACHE=$temporary/proxy "$go" mod download "$path@v$VERSION"
done
export GOPROXY=file://$temporary/proxy/cache/download,$others GOMODCACHE=$temporary/modules GOBIN=$temporary/bin

echo "installing the program"
"$go" install "$module/cmd/hawser@latest"
"$GOBIN/hawser" version | grep -F "hawser $VERSION "

echo "building the README's agent"
new_project readme
first_block go README.md >main.go
"$go" mod tidy
"$go" build .

for folder in "${nested[@]}"; do
	echo "building $folder"
	new_project "${folder##*/}"
	"$go" get "$module/$folder/...@latest"
	"$go" build "$module/$folder/..."
	"$go" list -m "$module" | grep -xF "$module v$VERSION"
done
