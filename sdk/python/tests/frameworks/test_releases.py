# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An adapter that patches a framework refuses a release whose patched parts differ."""

import importlib
import pathlib

import pytest
from langchain_core.language_models import BaseChatModel

from hawserdb import langchain
from hawserdb._adapters import release as _release
from hawserdb.langgraph import compat as caller
from hawserdb.openai import recorder
from hawserdb.pydantic_ai import compat as release

PINS = pathlib.Path(__file__).with_name("requirements.txt").read_text().split()
ADAPTERS = [caller, langchain, recorder, release]


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_the_tested_release_is_the_pinned_one(adapter):
    assert f"{adapter.RELEASE.distribution}=={adapter.RELEASE.tested}" in PINS


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_a_missing_part_is_refused(adapter, monkeypatch):
    path = next(iter(adapter.PARTS))
    monkeypatch.delattr(path)
    with pytest.raises(ImportError, match=f"does not work with .*{path.rpartition('.')[2]}.*=={adapter.RELEASE.tested}$"):
        adapter.RELEASE.check(adapter.PARTS)


def test_changed_parameters_are_refused(monkeypatch):
    monkeypatch.setattr(BaseChatModel, "generate", lambda self, batches: None)
    with pytest.raises(ImportError, match=r"the parameters of .*BaseChatModel.generate have changed"):
        langchain.RELEASE.check(langchain.PARTS)


@pytest.mark.parametrize(("installed", "warns"), [("1.7.9", False), ("1.10.0", True), ("2.0.0a1", True)])
def test_a_newer_minor_release_causes_a_warning(monkeypatch, caplog, installed, warns):
    monkeypatch.setattr(importlib.metadata, "version", lambda _: installed)
    _release.Release("LangChain", "langchain", "1.7.0").check({})
    assert (f"tested with 1.7.0, not {installed}" in caplog.text) == warns
