#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/install-debian-packages.sh [full]: installs the Debian packages that `make check` needs, or also those for `make full`.
set -euo pipefail

missing=()
want() { # COMMAND PACKAGE
	command -v "$1" >/dev/null || missing+=("$2")
}
want git git
want make make
want gcc gcc
want diff diffutils
want curl curl
want pgrep procps
# The fault tests make network namespaces.
want ip iproute2
want nsenter util-linux
# The race detector needs the C library's headers, not only a compiler.
[ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
# The examples are tested with a PostgreSQL of their own; Debian keeps its
# programs out of PATH.
command -v initdb >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || missing+=(postgresql)
[ -x /usr/sbin/pgbouncer ] || missing+=(pgbouncer)
# The web console is tested in a real browser.
want chromium chromium
want certutil libnss3-tools
want openssl openssl
# Debian's Node.js is too old, and so is its Python, which scripts/lib/python.sh checks.
if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' 2>/dev/null; then
	echo "Node.js 26 or newer is missing, with npm: https://nodejs.org/en/download" >&2
	exit 1
fi
# Modules are fetched over TLS.
[ -e /etc/ssl/certs/ca-certificates.crt ] || missing+=(ca-certificates)

if [ "${1:-}" = full ]; then
	# The alerts are tested with Prometheus' own tool.
	want promtool prometheus
	# The deployments are tested with the distribution's Docker engine.
	want dockerd docker.io
	want docker-compose docker-compose
	want systemd-analyze systemd
	want systemd-nspawn systemd-container
	want haproxy haproxy
	want sudo sudo
	# The chart is tested in a Kubernetes of conda-forge's programs, which micromamba installs.
	want ctr containerd
	want runc runc
	want nft nftables
	want catatonit catatonit
	want /usr/lib/cni/ptp containernetworking-plugins
fi

if [ ${#missing[@]} -gt 0 ]; then
	echo "installing ${missing[*]}"
	root=()
	if [ "$(id -u)" -ne 0 ]; then root=(sudo); fi
	export DEBIAN_FRONTEND=noninteractive
	install() { "${root[@]}" apt-get install -y --no-install-recommends "${missing[@]}"; }
	install || { echo "updating the package lists first"; "${root[@]}" apt-get update && install; }
	# Since Debian 13 the engine's client is a package of its own.
	if [ "${1:-}" = full ] && ! command -v docker >/dev/null; then missing=(docker-cli) && install; fi
fi
