#!/usr/bin/env python3
"""Save the Rust examples that a release documented, as COMMIT/examples.rs beside this file.

    examples.py COMMIT

It skips an example that another release has, so add the releases from the oldest to the newest.
List the new file in tests/quick/project/released.rs, which compiles it.
"""
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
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


def record(commit: str) -> None:
    output = HERE / commit / "examples.rs"
    others = "".join(path.read_text() for path in HERE.glob("*/examples.rs") if path != output)
    parts = [f"//! The Rust examples that release {commit} was the first to document.\n"]
    for path in run("git", "grep", "-l", "klog::", commit, "--", *DOCUMENTS).split():
        name = path.removeprefix(f"{commit}:")
        for code in examples_in(name, run("git", "show", path)):
            module = run("rustfmt", "--edition", "2024", stdin=f"mod example {{\n{code}\n}}")
            body = module.removeprefix("mod example ")
            if "klog::" in code and body not in others:
                parts.append(f"// {name}\nmod example_{len(parts)} {body}")
    output.write_text("\n".join(parts))


if __name__ == "__main__":
    record(sys.argv[1])
