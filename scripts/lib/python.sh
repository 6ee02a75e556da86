# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that test Python packages. Sets "project_python" to the release in .python-version, for which all libraries have
# builds, and "newest_python" to the newest release that is installed.

find_python() { # RELEASE: prints the program of that Python, from PATH or from pyenv
	local python
	for python in "python$1" "${PYENV_ROOT:-$HOME/.pyenv}/versions/$1".*/bin/python; do
		if "$python" -c 'import sys, venv, ensurepip; print(sys.executable)' 2>/dev/null; then return; fi
	done
	return 1
}

project_release=$(cat "$(dirname "${BASH_SOURCE[0]}")/../../.python-version")
if ! project_python=$(find_python "$project_release"); then
	echo "Python $project_release is missing, with venv: https://www.python.org/downloads" >&2
	exit 1
fi
for ((minor = 30; minor >= ${project_release#3.}; minor--)); do
	if newest_python=$(find_python "3.$minor"); then break; fi
done

lock_of() { # REQUIREMENTS...: prints the name of their lock, which is beside the last file
	local last=${!#}
	echo "${last%.txt}.lock"
}

environment() { # FOLDER PYTHON REQUIREMENTS...: installs the locked versions once, and prints the folder of the environment
	local lock
	lock=$(lock_of "${@:3}")
	if [ ! -e "$lock" ]; then
		echo "$lock is missing: add the environment to scripts/lock-python.sh, and run 'make locks'" >&2
		return 1
	fi
	create_environment "$lock" "$@"
}

install_environment() { # FOLDER PYTHON REQUIREMENTS...: the same without a lock, so pip selects the newest allowed releases
	create_environment '' "$@"
}

create_environment() { # LOCK FOLDER PYTHON REQUIREMENTS...
	local lock=$1 folder=$2 python=$3 dir files=() file
	shift 3
	dir="$folder/$({ "$python" -VV; cat "$@" ${lock:+"$lock"}; } | cksum | cut -d' ' -f1)"
	mkdir -p "$folder"
	(
		if command -v flock >/dev/null; then flock 9; fi # steps that run side by side share environments
		[ ! -e "$dir/complete" ] || exit 0
		rm -rf "$dir"
		"$python" -m venv "$dir" >&2 || exit # set -e does not reach into a command substitution
		[ -z "$lock" ] || constrain "$dir" "$lock" || exit
		for file; do files+=(-r "$file"); done
		# Python compiles the modules that are imported, which are a small part of the frameworks.
		if ! "$dir/bin/python" -m pip install -q --disable-pip-version-check --no-compile "${files[@]}" >&2; then
			[ -z "$lock" ] || echo "pip failed with $lock; if a requirement has changed, run 'make locks'" >&2
			exit 1
		fi
		[ -z "$lock" ] || check_locked "$dir" "$lock" || exit
		touch "$dir/complete"
	) 9>"$dir.lock" || return
	echo "$dir"
}

constrain() { # ENVIRONMENT LOCK: applies the lock to every use of the environment's pip, which includes builds and tests
	local url # pip would split a path at its spaces
	cp "$2" "$1/lock.txt" || return
	url=$("$1/bin/python" -c 'import pathlib, sys; print(pathlib.Path(sys.prefix, "lock.txt").as_uri())') || return
	printf '[global]\nconstraint = %s\nbuild-constraint = %s\n' "$url" "$url" >"$1/pip.conf"
}

check_locked() { # ENVIRONMENT LOCK: fails if the lock lacks an installed release
	local installed unlocked
	installed=$("$1/bin/python" -I -m pip freeze) || return
	unlocked=$(awk -F'==| ' '
		{ name = tolower($1); gsub(/[_.]/, "-", name) }
		FILENAME == ARGV[1] { locked[name, $2]; next }
		!((name, $2) in locked)' "$2" - <<<"$installed") || return
	[ -n "$unlocked" ] || return 0
	echo "$2 lacks ${unlocked//$'\n'/, }: run 'make locks'" >&2
	return 1
}
