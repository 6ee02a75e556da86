# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks whether a thread accepts a new checkpoint, and builds its record."""

from __future__ import annotations

from collections.abc import Mapping

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer

from .._checkpoints.channel_versions import pad_version
from .._checkpoints.interrupts import ASKS
from .._checkpoints.status import DONE, STATUS, WAITING
from .._checkpoints.thread import Change, CheckpointLog
from ..compat import REPLAYS
from ..errors import CheckpointGone, ConcurrentRun
from ..labels import labels_of
from ..place import Place, place_of
from ..record import ChannelVersion, History, Record, Value
from ..transcript import dump_transcript, is_transcript
from ..values import dump
from .run import Run
from .scope import BREAKPOINT, REQUEST, Scope

# A key in a run's config: whether the run started at the newest checkpoint, and not at an explicit
# one. The key is missing if the thread had no checkpoint.
FOLLOWS = "__hawser_follows"
RESUMED = "resumed"  # the label of a checkpoint that a resumed run has saved


def checkpoint_change(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    new_versions: ChannelVersions,
    *,
    scope: Scope | None,
    serde: SerializerProtocol,
    is_secret: bool,
    has_one_writer: bool,
    is_moved: bool,
) -> Change:
    """Return the change that saves a checkpoint.

    ``is_moved`` skips the check of the parent for a copied checkpoint.
    """
    place, where = place_of(config), config["configurable"]
    parent = get_checkpoint_id(config) or ""
    follows = (
        where.get(FOLLOWS, True) and not where.get(REPLAYS) and metadata.get("source") != "fork"
    )
    fresh: dict[str, Value] = {}
    rest = {key: value for key, value in checkpoint.items() if key != "channel_values"}
    about = get_checkpoint_metadata(config, metadata)
    labels = labels_of(about, is_secret=is_secret)
    run = scope.run if scope else None
    if scope and scope.place == place:
        labels |= scope.labels(metadata)
    if run and run.is_resumed:
        labels[RESUMED] = "true"
    # Channel names and versions need no encryption, because the state's header contains them in
    # plaintext.
    names = serde.serde if isinstance(serde, EncryptedSerializer) else serde

    def apply(log: CheckpointLog, record: Record | None) -> Record:
        if run:
            run.decisions.save_before(log, checkpoint["id"])
        if not is_moved:
            _reject_purged(log, run, parent, checkpoint["id"])
            _admit(
                log, run, parent, checkpoint["id"], follows=follows, has_one_writer=has_one_writer
            )
        before = log.find(parent)
        is_new = not is_moved and not (record and record.checkpoint)
        has_lost_parent = is_new and parent and not before and log.newest
        if has_lost_parent and not _is_self_contained(checkpoint, metadata, new_versions):
            raise gone_error(place, parent)
        channels: dict[str, tuple[ChannelVersion, Value]] = {}
        for name, version in checkpoint["channel_versions"].items():
            old = before.channels.get(name) if before else None
            is_unchanged = name not in new_versions
            if is_unchanged and before and old and pad_version(old[0], before) == version:
                channels[name] = version, old[1]
            elif name in checkpoint["channel_values"]:
                value = checkpoint["channel_values"][name]
                if is_transcript(value):
                    fresh[name] = dump_transcript(serde, value, log.values(parent))
                elif name not in fresh:
                    fresh[name] = dump(serde, value, old[1] if old else None)
                channels[name] = version, fresh[name]
        if place.ns and not run and before and REQUEST in before.labels:
            # A correction does not approve a breakpoint.
            labels.update(
                {key: before.labels[key] for key in (REQUEST, BREAKPOINT) if key in before.labels}
            )
        log.status.on_change(run)
        active = log.status.active() if checkpoint["id"] >= log.newest else None
        if active and not active.has_work(checkpoint):
            log.status.stop(checkpoint["id"], {STATUS: DONE})
        elif active and BREAKPOINT in labels:
            log.status.stop(checkpoint["id"], {STATUS: WAITING})
        elif metadata.get("source") == "loop":
            log.status.advance(parent, checkpoint["id"])
        return Record(
            checkpoint["id"],
            parent,
            dump(names, rest),
            dump(serde, about, before.metadata if before else None),
            channels,
            record.writes if record else (),
            _histories(before, channels, metadata),
            {
                **labels,
                **{key: record.labels[key] for key in (ASKS,) if record and key in record.labels},
            },
            run.stored if run and not place.ns else None,
        )

    return Change(checkpoint["id"], apply)


def _admit(
    log: CheckpointLog,
    run: Run | None,
    parent: str,
    id: str,  # noqa: A002
    *,
    follows: bool,
    has_one_writer: bool,
) -> None:
    """Raise ConcurrentRun if a checkpoint must not be saved.

    Such a checkpoint would erase the work of a writer that has priority, or would itself be
    lost.
    """
    has_advanced = follows and log.newest not in (parent, id)
    if run:
        run.check(refresh=bool(log.root))
        if not log.root:
            has_advanced = not run.advance(id)
        if has_advanced and run.is_resumed:
            run.give_way()
    # The thread continues from the greatest id, and a resumed run may have saved a greater one
    # before it could yield.
    is_hidden = (
        id < log.newest != parent and (newest := log.find(log.newest)) and RESUMED in newest.labels
    )
    if is_hidden or (has_advanced and has_one_writer):
        raise ConcurrentRun(
            f"thread {log.place.thread!r} has advanced from checkpoint {parent or 'none'} "
            f"to {log.newest or 'none'}"
        )


def _reject_purged(log: CheckpointLog, run: Run | None, parent: str, id: str) -> None:  # noqa: A002
    """Raise CheckpointGone if a checkpoint continues a purged one.

    Its writes and its descendants are then rejected too.
    """
    if parent and (parent <= log.purged or (log.is_purged and not run)) and not log.find(parent):
        log.purged = log.deleted = max(log.deleted, id)
        raise log.purge_error()


def gone_error(place: Place, id: str) -> CheckpointGone:  # noqa: A002
    """Return the error for a run or an update whose checkpoint does not exist."""
    subgraph = f", subgraph {place.ns!r}," if place.ns else ""
    return CheckpointGone(
        f"thread {place.thread!r}{subgraph} has no checkpoint {id} to continue from"
    )


def _is_self_contained(
    checkpoint: Checkpoint, metadata: CheckpointMetadata, new_versions: ChannelVersions
) -> bool:
    """Report whether a checkpoint is complete without its parent.

    That is the case if its run has read the parent, and it has all values.
    """
    versions = checkpoint["channel_versions"]
    deltas = (
        name for name in metadata.get("counters_since_delta_snapshot") or () if name in versions
    )
    return any(name not in new_versions for name in versions) and all(
        name in checkpoint["channel_values"] for name in deltas
    )


def _histories(
    before: Record | None,
    channels: Mapping[str, tuple[ChannelVersion, Value]],
    metadata: CheckpointMetadata,
) -> dict[str, History]:
    """Return the histories of the delta channels that have no value in a checkpoint."""
    histories: dict[str, History] = {}
    for name in metadata.get("counters_since_delta_snapshot") or ():
        if before is None or name in channels:
            continue
        if name in before.channels:
            past = History(before.channels[name][1])
        elif name in before.histories or not before.parent:
            past = before.histories.get(name, History())
        else:
            continue  # the writer of the parent did not store the history
        writes = tuple(write for write in before.writes if write.channel == name)
        histories[name] = History(past.seed, past.writes + writes)
    return histories
