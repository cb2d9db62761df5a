"""The examples of docs/python.md print what the page says."""

import re
from pathlib import Path

import pytest

PAGE = (Path(__file__).parents[3] / "docs/python.md").read_text()
EXAMPLE = r"^```python\n(?P<code>.*?)^```\n(?:\n```text\n(?P<output>.*?)^```)?"
EXAMPLES = list(re.finditer(EXAMPLE, PAGE, re.DOTALL | re.MULTILINE))


def heading(example):
    return re.findall(r"^#+ (.*)", PAGE[: example.start()], re.MULTILINE)[-1]


@pytest.mark.parametrize("example", EXAMPLES, ids=heading)
def test_an_example_prints_the_text_below_it(example, script, request):
    if "node.toml" in example["code"]:
        request.getfixturevalue("team")
    # A busy host can cause warnings, which the page does not show.
    quiet = "import logging; logging.disable(logging.WARNING)\n"
    assert script(quiet + example["code"]).finish() == example["output"]


def test_the_page_has_examples():
    assert len(EXAMPLES) == PAGE.count("```python") > 0
