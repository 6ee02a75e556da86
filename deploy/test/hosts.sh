#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the commands of docs/deploy.md on three hosts, with the package $2 and the example agents, the
# program $3. While clients save, a node is killed, a host moves to another address, and one loses
# its disk. Each host has the files of this Debian machine and a systemd of its own, in a container
# of systemd-nspawn. What it writes stays in memory, below the folder $1. Run this as root, so that
# nothing of it is left:
#   unshare --mount --net --pid --fork --kill-child --mount-proc deploy/test/hosts.sh FOLDER PACKAGE PROGRAM
set -euo pipefail
source "$(dirname "$0")/poll.sh"
folder=$1 package=$2 support=$3 checkout=$PWD
unset "${!HAWSER_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
declare -A container=() address=([n1]=10.0.0.1 [n2]=10.0.0.2 [n3]=10.0.0.3)
hosts=(n1 n2 n3) savers=()

clean() {
	code=$?
	for host in "${!container[@]}"; do
		if [ $code != 0 ]; then on "$host" journalctl --unit hawser --unit 'support-*' --no-pager --lines 20 || true; fi
		cut_power "$host" || true
	done
	exit $code
}
trap clean EXIT

groups() { # HOST: the control groups of a host, of which its systemd makes further ones
	local tree
	for tree in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
		if [ -e "$tree/cgroup.procs" ]; then echo "$tree/hawser-$1"; fi
	done
}

start() { # HOST: switches a host on
	local group
	for group in $(groups "$1"); do mkdir -p "$group"; done
	(
		for group in $(groups "$1"); do echo "$BASHPID" >"$group/cgroup.procs"; done
		exec systemd-nspawn --quiet --register=no --keep-unit --boot --console=pipe --link-journal=no --resolv-conf=off \
			--directory "$folder/$1" --hostname "$1" --machine "hawser-$1" --network-bridge=hosts
	) </dev/null >"$folder/$1.log" 2>&1 &
	container[$1]=$!
	until_true on "$1" systemctl is-active multi-user.target
}

cut_power() { # HOST
	local group
	kill -9 "$(pgrep -P "${container[$1]}")" # its first process: the kernel ends all others with it
	wait "${container[$1]}" || true
	unset "container[$1]"
	for group in $(groups "$1"); do until_true find "$group" -depth -type d -exec rmdir {} +; done
}

on() { # HOST COMMAND...: runs a command there, as root
	nsenter --all --target "$(pgrep -P "${container[$1]}")" -- "${@:2}"
}

block() { # TEXT: prints the only block of commands in docs/deploy.md that contains a text
	awk -v text="$1" '
		/^```/ { if (is_shell && index(lines, text)) { printf "%s", lines; found++ }; is_shell = $0 == "```sh"; lines = ""; next }
		{ lines = lines $0 "\n" }
		END { if (found != 1) { print "docs/deploy.md has " found + 0 " blocks with: " text >"/dev/stderr"; exit 1 } }
	' "$checkout/docs/deploy.md"
}

type_here() { # TEXT: runs a block in the operator's shell
	local commands
	commands=$(block "$1")
	eval "$commands"
}

type_on() { # HOST TEXT: runs a block on a host
	local commands
	commands=$(block "$2")
	on "$1" env --chdir=/root bash -ec "$commands"
}

write_names() { # FILE: writes the current addresses of all hosts in the format of /etc/hosts
	local host
	{
		echo "127.0.0.1 localhost"
		for host in "${hosts[@]}"; do echo "${address[$host]} $host.example.com $host"; done
	} >"$1"
}

connect() { # HOST: gives it its address
	cat >"$folder/$1/etc/systemd/network/10-host0.network" <<-END
		[Match]
		Name=host0
		[Network]
		Address=${address[$1]}/24
		LinkLocalAddressing=no
	END
}

new_disk() { # HOST: makes its disk, on which is what this machine has, but starts nothing of it
	local disk=$folder/$1
	mkdir "$disk" "$folder/changes/$1" "$folder/changes/$1.work"
	mount -t overlay overlay -o "lowerdir=/,upperdir=$folder/changes/$1,workdir=$folder/changes/$1.work" "$disk"
	rm -rf "$disk"/etc/systemd/system/*.wants "$disk"/etc/rc?.d/*
	tr -d - </proc/sys/kernel/random/uuid >"$disk/etc/machine-id"
	systemctl --quiet --root "$disk" enable systemd-networkd
	connect "$1"
	echo "$1" >"$disk/etc/hostname"
	rm -f "$disk/etc/resolv.conf"
	write_names "$disk/etc/hosts"
}

install_hawser() { # HOST
	local home=$folder/$1/root
	cp -r "$package" keys "$home/"
	rm "$home/keys/ca-key.pem"
	if [ "$1" = n1 ]; then sed -i "s/${address[n1]}/127.0.1.1/" "$folder/n1/etc/hosts"; fi # as Debian's installer does
	type_on "$1" "apt install" 2>&1 | tee "$home/installed"
	if grep "hawser: warning" "$home/installed"; then
		return 1
	fi
	on "$1" systemd-analyze verify /usr/lib/systemd/system/hawser.service
	type_on "$1" "enable --now hawser"
}

ready() { # HOST
	curl -fsS --max-time 2 --cacert keys/ca.pem --oauth2-bearer "$(cat keys/admin-token)" "https://$1.example.com:7480/readyz"
}

install_support() { # HOST
	cp "$support" support.token deploy/systemd/*.service "$folder/$1/root/"
	type_on "$1" "install support"
}

at_once() { # COMMAND: runs it for each host
	local host running=()
	for host in "${hosts[@]}"; do
		"$1" "$host" >"$folder/$host.installed" 2>&1 &
		running+=($!)
	done
	for host in "${hosts[@]}"; do
		wait "${running[0]}" || { cat "$folder/$host.installed"; return 1; }
		running=("${running[@]:1}")
	done
}

restarted() { [ "$(on "$1" systemctl show --property NRestarts --value hawser)" = 1 ]; }

save() { # AGENT: saves one number after the other, each once, until it is enough
	local count=0
	while [ ! -e "$folder/enough" ]; do
		if ! echo $((count + 1)) | hawser state save "$1" --expect-version $count --timeout 60s >/dev/null; then
			echo "the save of version $((count + 1)) failed" >"$folder/$1.failed"
			return
		fi
		count=$((count + 1))
		echo $count >"$folder/$1.saved"
	done
}

mkdir "$folder" "$folder/changes"
mount -t tmpfs changes "$folder/changes"
ip link set lo up
ip link add hosts type bridge
ip address add 10.0.0.9/24 dev hosts
ip link set hosts up
cd "$folder"
ln -s "$checkout/deploy" deploy
write_names names
mount --bind names /etc/hosts

say "starting three hosts"
for host in "${hosts[@]}"; do
	new_disk "$host"
	start "$host"
done
dpkg --fsys-tarfile "$package" | tar -x -C "$folder" ./usr/bin/hawser
export PATH="$folder/usr/bin:$PATH" PYTHONPATH=$checkout/sdk/python/src
type_here "cluster prepare"
say "installing the .deb on each"
at_once install_hawser
type_here "create ci-runner"
type_here "import hawserdb"
[ "$(hawser state restore crew/a)" = "step 1" ]

say "installing the example agents on each"
type_here "create support"
at_once install_support
for host in "${hosts[@]}"; do until_true curl -fsS "http://$host.example.com:8080/ready"; done
type_here haproxy >answer
grep "Where is my parcel" answer
ask 8080

for agent in a b c; do save $agent & savers+=($!); done
for agent in a b c; do until_true [ -s "$folder/$agent.saved" ]; done

say "killing the node of n1"
on n1 systemctl kill --signal KILL hawser
until_true restarted n1
until_true ready n1
say "systemd has restarted it"
ask 8080

say "moving n2 to another address"
cut_power n2
ask 8080
address[n2]=10.0.0.4
for file in names n?/etc/hosts; do write_names "$file"; done
connect n2
start n2
begin=$EPOCHREALTIME
until_true ready n2
say "it serves $(((${EPOCHREALTIME/./} - ${begin/./}) / 1000)) ms after the machine has started"
HAWSER_ENDPOINTS=n2.example.com:7420 hawser state restore a >/dev/null
ask 8080

say "taking the disk of n3"
cut_power n3
rm -rf "$folder"/n3/var/lib/hawser
start n3
until_true ready n3
members=$(hawser cluster members)
grep -E '^n3 .* standby' <<<"$members" || { echo "$members"; exit 1; }
ask 8080

touch "$folder/enough"
wait "${savers[@]}"
for agent in a b c; do
	saved=$(cat "$folder/$agent.saved")
	found=$(hawser state restore $agent)
	if [ -e "$folder/$agent.failed" ] || [ "$found" != "$saved" ]; then
		say "agent $agent has $found of $saved saves: $(cat "$folder/$agent.failed")"
		exit 1
	fi
	hawser state verify $agent
	say "agent $agent has all of its $saved saves"
done

say "upgrading and removing the package on n1"
before=$(on n1 systemctl show --property MainPID hawser)
on n1 dpkg --install "/root/${package##*/}" >/dev/null
[ "$before" = "$(on n1 systemctl show --property MainPID hawser)" ]
on n1 dpkg --remove hawser >/dev/null
[ ! -e "$folder/n1/usr/bin/hawser" ]
[ -d "$folder/n1/var/lib/hawser/state" ]
