#!/usr/bin/env python3
"""Add the Rust examples that a release documented to examples.rs beside this file, which the tests compile.

    examples.py COMMIT

It skips an example that the file has already, apart from comments and formatting. If an added one differs from an earlier one only in
its names, delete the earlier one.
"""
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
EXAMPLES = HERE / "examples.rs"
REPO = HERE.parent.parent
DOCUMENTS = ["README.md", "docs", "examples", "src/lib"]
RUST_FENCES = ("", "rust", "no_run")


def run(*command: str, stdin: str = "") -> str:
    return subprocess.run(command, input=stdin, cwd=REPO, stdout=subprocess.PIPE, text=True, check=True).stdout


def as_items(code: str) -> str:
    """Wrap bare statements in a function, as rustdoc does."""
    if "fn " in code:
        return code
    if code.rstrip().endswith("(())"):
        return f"fn example() -> Result<(), impl std::fmt::Debug> {{\n{code}}}"
    return f"async fn example() -> Result<(), Box<dyn std::error::Error>> {{\n{code}Ok(())\n}}"


def examples_in(path: str, text: str) -> Iterator[str]:
    if path.endswith(".rs"):
        if path.startswith("examples/"):
            yield text
            return
        text = "\n".join(re.findall(r"^ *//[/!] ?(.*)", text, re.M))
    for fence, block in re.findall(r"^```(\S*)\n(.*?)^```", text, re.M | re.S):
        if fence in RUST_FENCES:
            yield as_items(re.sub(r"^#( |$)", "", block, flags=re.M))  # rustdoc hides lines that start with #


def bare(code: str) -> str:
    """Remove comments and white space. A comment's slashes follow white space, unlike those of a URL."""
    return re.sub(r"(?<!\S)//.*|\s", "", code)


def record(commit: str) -> None:
    header, examples = EXAMPLES.read_text().split("\n\n", 1)
    if commit not in header:
        header += f"\n//! - {commit}"
    number = max(map(int, re.findall(r"^mod example_(\d+)", examples, re.M)))
    for path in run("git", "grep", "-l", "klog::", commit, "--", *DOCUMENTS).split():
        name = path.removeprefix(f"{commit}:")
        for code in examples_in(name, run("git", "show", path)):
            module = run("rustfmt", "--edition", "2024", stdin=f"mod example {{\n{code}\n}}")
            body = module.removeprefix("mod example ")
            if "klog::" in code and bare(body) not in bare(examples):
                number += 1
                examples += f"\n// {name} in {commit}\nmod example_{number} {body}"
    EXAMPLES.write_text(f"{header}\n\n{examples}")


if __name__ == "__main__":
    record(sys.argv[1])
