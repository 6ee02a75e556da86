# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of Google's Agent Development Kit.

ADK's own session services share these parts. The public ``append_event`` changes a session before
the event is stored, and a session has no public field for the version that it was loaded from.
"""

from __future__ import annotations

from .._adapters.release import Release

RELEASE = Release("Google ADK", "google-adk", "2.17.1")
PARTS = {
    "google.adk.sessions.BaseSessionService._apply_temp_state": "",
    "google.adk.sessions.BaseSessionService._trim_temp_delta_state": "",
    "google.adk.sessions.BaseSessionService._commit_event_to_session": "",
    "google.adk.sessions.Session._storage_update_marker": "",
}

with RELEASE.checked(PARTS):
    from google.adk.events import Event
    from google.adk.sessions import BaseSessionService, Session


def version_of(session: Session) -> str | None:
    """Return the stored version that a session equals, or None if no service recorded one."""
    return session._storage_update_marker


def set_version(session: Session, version: int) -> None:
    """Record the stored version that a session equals."""
    session._storage_update_marker = str(version)


def move_temp_state(service: BaseSessionService, session: Session, event: Event) -> None:
    """Move an event's ``temp:`` keys to the session, so that they are not stored."""
    service._apply_temp_state(session, event)
    service._trim_temp_delta_state(event)


def commit_event(service: BaseSessionService, session: Session, event: Event) -> None:
    """Add a stored event and its state changes to the session object."""
    service._commit_event_to_session(session, event)
