# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The decisions of a durable run, as a state machine: a journal and an event go in, and commands come out.

The package uses no thread, clock, randomness or I/O, and imports only ``_base.errors`` and ``_base.old_texts``.
``hawserdb.durable`` drives it.

    engine      applies events
    events, commands, operation, journal, kinds    the engine's vocabulary
    step        the life of one operation, from its turn to its outcome
    scope       the operations of one call of a workflow or of a step
    agenda      orders messages and timers
    matcher     the replay rules of format 4, with identities, calls, waits, branches, labels and order
    legacy      the replay rules of formats 1 to 3
    retry       reopens a failed run
    questions   numbers equal questions, and withdraws the questions that a deploy has removed
"""
