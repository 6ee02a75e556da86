# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import links
import pages
import summary


def test_adjacent_samples_in_different_languages_become_tabs():
    text = "```python\na\n```\n\n```ts\nb\n```\n\nText.\n\n```go\nc\n```\n\n```go\nd\n```\n"
    out = pages.for_generator(text)
    assert '=== "Python"\n\n    ```python\n    a' in out
    assert '=== "TypeScript"' in out
    assert '=== "Go"' not in out


def test_subheadings_of_the_contents_become_submenus():
    contents = summary.parse_contents(
        "# Contents\n## One\n- [A](a.md)\n### Group\n- [B](b.md)\n- [C](../c.md)\n"
        "## Two\n- [D](d.md)\n"
    )
    group = {"Group": [{"B": "docs/b.md"}, {"C": "c.md"}]}
    assert summary.navigation(contents["One"]) == [{"A": "docs/a.md"}, group]
    assert summary.navigation(contents["Two"]) == [{"D": "docs/d.md"}]


def test_links_in_code_are_not_replaced():
    text = "[a](x) `[b](x)`\n```\n[c](x)\n```\n"
    assert pages.replace_links(text, str.upper) == "[a](X) `[b](x)`\n```\n[c](x)\n```\n"


def test_missing_pages_and_anchors_are_reported(tmp_path):
    targets = ["b.html#here", "b.html#gone", "c.html", "https://example.com/"]
    (tmp_path / "a.html").write_text(
        "<article>" + "".join(f'<a href="{t}">' for t in targets) + "</article>"
    )
    (tmp_path / "b.html").write_text('<h2 id="here">')
    assert [error.split()[3] for error in links.broken_links(tmp_path)] == [
        "b.html#gone,",
        "c.html,",
    ]
