"""Reads the code blocks of the documentation and tracks which of them the runbooks have used."""

import re
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

HEADING_OR_BLOCK = re.compile(r"^#+ (?P<heading>[^\n]+)$|^ *```[^\n]*\n(?P<block>.*?)^ *```$", re.MULTILINE | re.DOTALL)


@dataclass
class Command:
    """A line that starts with `$ `, and the output printed below it."""

    text: str
    output: list[str] = field(default_factory=list)


@dataclass
class Block:
    """A fenced code block. A block without commands is a sample, such as a log line."""

    section: str
    line: int
    text: str
    used: bool = False

    def commands(self) -> list[Command]:
        commands: list[Command] = []
        for line in re.sub(r" *\\\n *", " ", self.text).splitlines():
            if line.startswith("$ "):
                commands.append(Command(line[2:]))
            elif commands:
                commands[-1].output.append(line)
            else:
                raise AssertionError(f"{self} does not start with a command")
        return commands

    def __str__(self) -> str:
        return f"{self.section} (line {self.line})"


def read_blocks(page: Path) -> list[Block]:
    """Returns the blocks of a page. Sections are named like links: `manual-membership.md#add-a-member`."""
    text = page.read_text(encoding="utf-8")
    stray = re.search(r"^ *(\$ |~~~|```).*", HEADING_OR_BLOCK.sub("", text), re.MULTILINE)
    assert not stray, f"{page.name} has code outside a fenced block: {stray[0]}"
    blocks, anchor = [], ""
    for match in HEADING_OR_BLOCK.finditer(text):
        if match["heading"]:
            anchor = re.sub(r"[^\w -]", "", match["heading"].lower()).replace(" ", "-")
        else:
            line = text.count("\n", 0, match.start()) + 1
            blocks.append(Block(f"{page.name}#{anchor}", line, textwrap.dedent(match["block"])))
    return blocks


def shows(actual: str, sample: str) -> bool:
    """Whether `actual` contains a documented line. Numbers, IDs and widths may differ; `...` matches any text."""
    varying = {r"\.\.\.": ".*", r"[0-9a-f]*\d[0-9a-f]*": "[0-9a-f]+", " +": " +", "─+": "─+"}
    pattern = "".join(
        next((loose for printed, loose in varying.items() if re.fullmatch(printed, part)), re.escape(part))
        for part in re.split(f"({'|'.join(varying)})", sample.strip())
    )
    return re.search(pattern, actual) is not None
