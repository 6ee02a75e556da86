# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An adapter that patches a framework refuses a release whose patched parts differ."""

import importlib.metadata
import importlib.util

import pytest
from langchain_core.language_models import BaseChatModel

from hawserdb._adapters import release as _release
from hawserdb.adk import compat as adk
from hawserdb.langchain import compat as langchain
from hawserdb.langgraph import compat as langgraph
from hawserdb.openai import compat as openai
from hawserdb.pydantic_ai import compat as pydantic_ai

ADAPTERS = [adk, langchain, langgraph, openai, pydantic_ai]


def import_again(adapter):
    """Run a compat module, and leave the imported one unchanged."""
    adapter.__spec__.loader.exec_module(importlib.util.module_from_spec(adapter.__spec__))


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_the_installed_release_has_all_parts(adapter, caplog):
    import_again(adapter)
    assert [message for message in caplog.messages if "was tested with" not in message] == []


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_a_newer_compatible_release_works_with_one_warning(adapter, monkeypatch, caplog):
    monkeypatch.setattr(importlib.metadata, "version", lambda _: "99.0.0")
    import_again(adapter)
    assert caplog.messages
    assert len(set(caplog.messages)) == len(caplog.messages)
    assert all("not 99.0.0" in message for message in caplog.messages)


def test_a_changed_key_of_langgraph_is_refused(monkeypatch):
    monkeypatch.setattr("langgraph._internal._constants.CONFIG_KEY_RESUMING", "other")
    with pytest.raises(
        ImportError,
        match=r"the value of langgraph._internal._constants.CONFIG_KEY_RESUMING has changed",
    ):
        import_again(langgraph)


def test_a_method_that_a_tracer_has_replaced_is_accepted(monkeypatch):
    monkeypatch.setattr("langgraph.pregel.main.Pregel.stream", lambda *args, **kwargs: None)
    import_again(langgraph)


def test_changed_parameters_are_refused(monkeypatch):
    monkeypatch.setattr(BaseChatModel, "generate", lambda self, batches: None)
    with pytest.raises(
        ImportError, match=r"the parameters of .*BaseChatModel.generate have changed"
    ):
        langchain.RELEASE.check(langchain.PARTS)


@pytest.mark.parametrize(
    ("installed", "warns"), [("1.7.9", False), ("1.10.0", True), ("2.0.0a1", True)]
)
def test_a_newer_minor_release_causes_a_warning(monkeypatch, caplog, installed, warns):
    monkeypatch.setattr(importlib.metadata, "version", lambda _: installed)
    _release.Release("LangChain", "langchain", "1.7.0").check({})
    assert (f"tested with 1.7.0, not {installed}" in caplog.text) == warns


def test_refuse_newer_accepts_only_tested_minor_releases(monkeypatch):
    release = _release.Release("LangGraph", "langgraph", "1.3.5", oldest="1.2")
    monkeypatch.setattr(importlib.metadata, "version", lambda _: "1.3.9")
    release.refuse_newer()
    monkeypatch.setattr(importlib.metadata, "version", lambda _: "1.4.0a1")
    with pytest.raises(
        ImportError,
        match=r"LangGraph 1.4.0a1: .* not tested. The tested range is langgraph>=1.2,<1.4; ",
    ):
        release.refuse_newer()
