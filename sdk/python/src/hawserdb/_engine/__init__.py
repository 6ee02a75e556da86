# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The decisions of a durable run, as a state machine: events go in, and commands come out.

``hawserdb.durable`` is the driver: it reports events, and executes the commands. The engine uses no
thread, clock, randomness or I/O. :class:`.engine.Engine` states the contract between the two.

Modules:

    engine                      applies events
    events, commands            the messages between the driver and the engine
    operation, program          what the workflow requests, and what the engine may ask about it
    records, state, kinds       the types of the stored data
    journal                     the engine's access to the stored data
    step                        the states of one operation, from its turn to its outcome
    scope                       the operations of one call of a workflow or of a step
    agenda                      orders messages and timers
    matcher, identities         the replay rules of format 4 (docs/reference/replay.md)
    expected, revision, waiters detect that unchanged code has left its record
    calls, keys, waits, agents  find the record of a call, a key, a wait and an agent's step
    branches, labels, exchanges distinguish parallel tasks and threads
    order, completions          the recorded order of outcomes, and of futures
    legacy                      the replay rules of formats 1 to 3
    retry                       reopens a failed run
    questions                   numbers equal questions, and withdraws obsolete questions

Terms:

    operation   a step, a child run, a sleep or a receive; the last two are *waits*
    record      the stored data of one operation
    execution   one call of the workflow's function; a *replay* is an execution that finds records
    scope       the workflow's function, or one attempt of a step that contains operations
    branch      a task or thread of a scope; a *side* branch is any except the scope's own
    label       identifies a branch across executions
    anchor      the previous step, question or child in an operation's branch
    lead        the seconds that the workflow needed to reach an operation
    free        a record that no operation of this replay has taken
    turn        the moment at which an operation may continue; until then the engine *holds* it
    borrow      to take a free record that is similar to an operation, but not identical
"""
