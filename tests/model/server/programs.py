# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates graphs.

It extends the blocks and actions of the subject ``graphs``, and source.py shows the code of each.
"""

from __future__ import annotations

import contextlib
import itertools
import random
from collections.abc import Iterator

from model.graphs import grammar
from model.graphs.grammar import Part, walk

CONCURRENT = ("parallel", "gather")
# The actions that each feature adds to any node, and those that it adds only to the root graph's
# sequential nodes.
ACTIONS = {
    "ask": ["ask"],
    "form": ["form"],
    "store": ["recall", "batch", "browse"],
    "client": ["client"],
}
ACTIONS |= {"tasks": ["task", "thread", "progress"], "functional": ["workflow"]}
ROOT_ACTIONS = {"notes": ["note", "note", "overwrite", "summarize"], "untracked": ["count"]}
QUESTIONS = ("ask", "form", "review", "rule", "approval")


def sequential(parts: list[Part]) -> Iterator[Part]:
    """Yield the parts that run alone.

    If another part fails, the fate of its siblings depends on timing.
    """
    for part in parts:
        if part["kind"] not in CONCURRENT:
            yield part
            yield from sequential(part.get("body", []))


class Programs(grammar.Generator):
    """Draws a graph and the options of its requests, with a given set of features."""

    def __init__(self, rng: random.Random, features: set[str]) -> None:
        self._rng, self._numbers, self._features = rng, itertools.count(1), features
        self._has_faults = False  # the subject has its own faults

    def graph(self) -> list[Part]:
        """Return the blocks of the root graph."""
        if self._uses("subagent", 0.3) or self._uses("agent", 0.2):
            return [self._agent()]
        blocks = self._blocks(self._rng.randint(1, 2), depth=0)
        for block in self._characteristic_blocks():
            blocks.insert(self._rng.randint(0, len(blocks)), block)
        return blocks

    def breakpoint(self, plan: Part) -> Part:
        return self._breakpoint(plan)

    def request(self, plan: Part, kind: str) -> Part:
        """Return a request with random options. The player sets its context."""
        request = self._request(plan, kind)
        request.pop("context", None)
        if request.pop("outage", None):
            request |= self.failure("outage", plan)
        return request

    def failure(self, key: str, plan: Part) -> Part:
        """Return the option that makes the world fail a call, if a call of the graph runs alone."""
        # LangChain replaces a model's SystemExit with an Exception.
        kinds = ("node",) if key == "exit" else ("node", "say")
        names = [part["name"] for part in sequential(plan["graph"]) if part["kind"] in kinds]
        return {key: self._rng.choice(names)} if names else {}

    def _characteristic_blocks(self) -> Iterator[Part]:
        """Yield one block for each feature, because a small random graph often lacks it."""
        for feature, kinds in {
            "ask": ["ask"],
            "form": ["form"],
            "review": ["review"],
            "waiver": ["rule"],
            "store": ["remember", "recall"],
        }.items():
            if self._uses(feature):
                yield self._part("node", body=[self._part(kind) for kind in kinds])
        if self._uses("untracked"):
            yield from (
                self._part("node", body=[self._part("say"), self._part("count")]) for _ in range(2)
            )
        if self._uses("catch"):
            yield self._part("node", body=[self._catch(0, is_parallel=False)])
        if self._uses("subagent"):
            yield self._agent()
        if self._uses("inner-edit"):
            questions = [self._part("ask") for _ in range(1 + ("ask" in self._features))]
            yield self._part(
                "subgraph",
                body=[
                    self._part("node", body=[self._part("say")]),
                    self._part("node", body=questions),
                ],
            )
        if self._uses("validation"):
            yield self._part("node", body=[self._part("say"), self._part("estimate")])

    @contextlib.contextmanager
    def _without(self, *features: str) -> Iterator[None]:
        before, self._features = self._features, self._features.difference(features)
        yield
        self._features = before

    def _node(self, depth: int, *, is_retried: bool, is_parallel: bool) -> Part:
        rng = self._rng
        if self._uses("react", 0.4):
            return self._part("react")
        with self._without("subagent" if depth or is_parallel else ""):
            block = super()._node(depth, is_retried=is_retried, is_parallel=is_parallel)
        if block["kind"] != "agent" and not is_parallel and self._uses("goto", 0.5):
            block["goto"] = True
        if not is_parallel and self._uses("goto", 0.15):
            block["defer"] = True
        if block["kind"] != "node":
            return block
        choices = ACTIONS | (ROOT_ACTIONS if not depth else {})
        actions = [
            self._part(rng.choice(kinds))
            for feature, kinds in choices.items()
            if self._uses(feature, 0.4)
        ]
        # A cancellation must not race with a write.
        if not is_parallel and self._uses("store", 0.4):
            actions.append(self._part("remember"))
        if depth < 2 and self._uses("catch", 0.25):
            actions.append(self._catch(depth, is_parallel=is_parallel))
        if depth < 2 and self._uses("gather", 0.5):
            actions.append(self._gather())
        # A takeover repeats all of its steps, so it has only one.
        if depth < 2 and self._uses("unsaved", 0.6):
            actions.append(
                self._part("unsaved", body=[self._part("node", body=[self._part("say")])])
            )
        if depth < 2 and self._uses("watch", 0.5):
            actions.append(self._part("watch", body=self._blocks(2, 2, is_parallel=is_parallel)))
        for action in actions:
            block["body"].insert(rng.randint(0, len(block["body"])), action)
        # The other actions refer to the removed messages.
        if any(action["kind"] == "summarize" for action in actions):
            block["body"] = [
                action for action in block["body"] if action["kind"] not in ("replace", "remove")
            ]
        return block

    def _catch(self, depth: int, *, is_parallel: bool) -> Part:
        """Return a subgraph whose caller catches every Exception.

        LangGraph's manual forbids questions there.
        """
        with self._without("ask", "form", "catch", "agent"):
            return self._part("catch", body=self._blocks(2, depth + 1, is_parallel=is_parallel))

    def _gather(self) -> Part:
        with self._without("ask", "form", "agent"):
            return self._part(
                "gather",
                body=[
                    self._part("call", body=self._blocks(2, 2, is_parallel=True)) for _ in range(2)
                ],
            )

    def _agent(self) -> Part:
        block = super()._agent()
        if self._uses("subagent"):
            with self._without("subagent", "form"):
                block["body"].append(self._part("subagent", body=self._blocks(2, 1)))
            block["tool"] = True
        block["body"] += [
            self._part(kind) for kind in ("errors", "trim", "limit") if self._rng.random() < 0.3
        ]
        return block | ({"direct": True} if self._rng.random() < 0.15 else {})


def kinds_of(blocks: list[Part]) -> set[str]:
    """Return the kinds of all parts of a graph."""
    return {part["kind"] for part in walk(blocks)}
