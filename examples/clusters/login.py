# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Prints a user's token. This program stands in for your login service, and checks no password."""

import argparse
import contextlib
import sqlite3
import time
from pathlib import Path

import jwt

FOLDER = Path(__file__).parent
LIFETIME = 3600  # seconds


def cluster_of(user: str, for_new_users: str) -> str:
    """Return the user's cluster. The first login assigns it, also if several logins race."""
    with contextlib.closing(sqlite3.connect(FOLDER / "users.db")) as db, db:
        db.execute("CREATE TABLE IF NOT EXISTS users (name TEXT PRIMARY KEY, cluster TEXT)")
        db.execute("INSERT OR IGNORE INTO users VALUES (?, ?)", (user, for_new_users))
        [cluster] = db.execute("SELECT cluster FROM users WHERE name = ?", (user,)).fetchone()
    return str(cluster)


def main() -> None:
    clusters = sorted(file.stem for file in FOLDER.glob("backends/*.cfg"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("user")
    parser.add_argument(
        "--new-users", required=True, choices=clusters, help="the cluster for a first login"
    )
    arguments = parser.parse_args()
    claims = {
        "sub": arguments.user,
        "cluster": cluster_of(arguments.user, arguments.new_users),
        "aud": "chat",
        "exp": int(time.time()) + LIFETIME,
    }
    print(jwt.encode(claims, (FOLDER / "private.pem").read_text(), algorithm="RS256"))


if __name__ == "__main__":
    main()
