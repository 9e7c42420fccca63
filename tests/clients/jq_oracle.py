"""Compares klog's jq with the real one, on seeded expressions and documents. Each builtin must give a result at least once.

Usage: jq_oracle.py KLOG BROKER JQ_1_7 JQ_1_8 [SEED]

klog must give the result of jq 1.7. Where that has none, it may give the result of jq 1.8. It may also refuse, for a documented reason.
"""

import json
import math
import os
import random
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

TIMEOUT_S = 60
COMPOSED_COUNT = 600
ERROR = "an error"
ENVIRONMENT = {"PATH": os.environ["PATH"], "TZ": "UTC", "WORD": "seven"}
# They need an input stream, a module path or a process of their own, or describe one build of jq.
MISSING = re.compile(r"input|halt|get_|modulemeta|have_|builtins|format|lgamma_r")
# Libraries round the last digit of these differently.
INEXACT = re.compile(r"gamma|erf|\b[jy][01n]\b|a(sin|cos|tan)h|cbrt|exp10|hypot")
REFUSALS = re.compile(
    r"cannot order|years -9999|not a complete and valid date|multi-byte|the limit|the depth|invalid pattern|are not among"
)
# klog reads more forms of a date than jq.
LENIENT = re.compile(r"fromdate")
FORMATS = "@text @json @html @uri @urid @csv @tsv @sh @base64 @base64d".split()
TEXTS = ["", "a", "b", "a,b, c", "Müller é", "12", "1.50", "true", " x ", "YWI=", "a%20b", '{"a":[1]}', "<'\t\">", "2015-03-05T23:51:47Z"]
NUMBERS = [0, 1, 2, 3, -1, 7, 0.5, -2.25, 1.5, 100, 1425599507]
ARGUMENTS = ["0", "1", "2", "-1", ".5", '"a"', '","', "null", "true", ".", ".a?", ".[]?", ".[0]?", "length?", "[1]", "{a: 1}", "(1, 2)"]
# The calls of the builtins for which random arguments would rarely work, or never end.
CALLS = {
    "repeat/1": ["limit(3; repeat(1))", "limit(3; repeat([.]))"],
    "while/2": ["0 | while(. < 3; . + 1)", "limit(3; while(true; [.]))"],
    "until/2": ["0 | until(. > 4; . + 2)", 'until(type != "array"; .[0])'],
    "recurse/1": ["recurse(.[]?)", "limit(3; recurse([.]))"],
    "recurse/2": ["recurse(.[]?; . != null)"],
    "range/1": ["range(3)", "limit(4; range(numbers))"],
    "range/2": ["limit(4; range(numbers; 5))"],
    "range/3": ["limit(4; range(numbers; 5; 2, -1.5))"],
    "combinations/0": ["arrays | combinations"],
    "combinations/1": ["arrays | combinations(2)"],
    "now/0": ["now | type"],
    "env/0": ["env.WORD, $ENV.WORD"],
    "empty/0": ["1, empty"],
    "error/0": ["try error catch ."],
    "error/1": ["try error({a: .}) catch ."],
    "path/1": ["path(..)", "path(.a[0]?)"],
    "del/1": ["del(.a)", "del(.[0, -1])", "del(.. | .b?)", "del(.[1:])"],
    "pick/1": ["pick(.a.b)", "pick(.[1])"],
    "getpath/1": ['getpath(["a", "b"], [0])'],
    "setpath/2": ['setpath(["a", "b"]; 1)', "setpath([2]; .)"],
    "delpaths/1": ['delpaths([["a"], ["b", 0]])', "delpaths([paths(numbers)])"],
    "fromstream/1": ["fromstream(tostream)"],
    "truncate_stream/1": [". as $d | 1 | truncate_stream($d | tostream)"],
    "from_entries/0": ["to_entries | from_entries", '[{name: "a", Value: .}] | from_entries'],
    "with_entries/1": ['with_entries(select(.key != "a"))', 'with_entries(.key += "x")'],
    "implode/0": ["explode | implode", "[65, 233, 128512] | implode"],
    "mktime/0": ["numbers | fabs | gmtime | mktime", "[9999, 11, 31, 23, 59, 59, 0, 0] | mktime"],
    "todate/0": ["todate", "253402300799 | todate"],
    "fromdate/0": ["fromdate", '"9999-12-31T23:59:59Z" | fromdate'],
    "strftime/1": ['strftime("%a %e %B %Y %j %T %Z %z %s %%")', 'gmtime | strftime("%F %R")'],
    "strflocaltime/1": ['strflocaltime("%F %T %Z")'],
    "strptime/1": ['strptime("%Y-%m-%dT%H:%M:%SZ")', '"5 Mar 2015 23:51:47 CET" | strptime("%d %b %Y %T %Z")'],
    "INDEX/2": ["INDEX(.[]; type)"],
    "JOIN/2": ["JOIN({number: 1}; type)"],
    "JOIN/3": ["JOIN({number: 1}; .[]; type)"],
    "JOIN/4": ["JOIN({number: 1}; .[]; type; reverse)"],
    "in/1": ["in({a: 1})", "in([1, 2])"],
    "inside/1": ['inside("a,b")', "inside([1, 2, 3])"],
    "contains/1": ['contains("a")', "contains([1])", "contains({a: 1})"],
    "has/1": ['has("a")', "has(1)"],
    "nth/1": ["nth(1)", "nth(-1)"],
    "flatten/1": ["flatten(0, 1)"],
    "bsearch/1": ["arrays | unique | bsearch(1, 2.5)"],
    "join/1": ['join(", ")'],
    "split/1": ['split(",", "")'],
    "split/2": ['split(", *"; null)'],
    "add/1": ["add(.[]?)", "add(1, 2)"],
    **{f"{name}/2": [f"{name}(0, 1, 2; .[]?)"] for name in ["limit", "skip"]},
    "nth/2": ["nth(0, 1; ., 5)"],
    **{f"{name}/1": [f'{name}("a", "é")'] for name in "startswith endswith ltrimstr rtrimstr index rindex indices".split()},
    "trimstr/1": ['strings | trimstr("a")'],
    **{f"{name}/1": [f'{name}("(?<x>[a-z])(,)?")', f'{name}("\\\\d+")'] for name in "test match capture scan splits".split()},
    **{f"{name}/2": [f'{name}("(?<x>[A-M])"; "gi")'] for name in "test match capture scan splits".split()},
    **{f"{name}/2": [f'{name}("(?<x>[a-z])"; "<\\(.x)>")'] for name in ["sub", "gsub"]},
    **{f"{name}/3": [f'{name}("A"; "-"; "i")'] for name in ["sub", "gsub"]},
    **{
        f"{name}/2": [f"{name}(2, -7; numbers | select(fabs < 200))", f"{name}(numbers | select(fabs < 200); 2)"]
        for name in "pow atan2 hypot fmin fmax fmod copysign drem remainder fdim nextafter nexttoward ldexp scalb scalbln jn yn".split()
    },
    "fma/3": ["fma(numbers; 2; .5)"],
}
STEPS = """. .a .b .[0] .[-1] .[1:] .[:1] .[]? .a? .. length keys type add sort reverse unique not tostring tojson to_entries flatten
    min max floor first last paths values numbers strings arrays objects any all 1 2 .5 "a" null true [] {} empty""".split()
PATHS = [".a", ".b", ".a.b", ".[0]", ".[-1]", ".[]?", ".[1:]", "(.a, .b)", "(.. | numbers)", ".a[]?"]
SHAPES = [
    *[f"(E {operator} E)" for operator in ["|", "|", "|", "|", ",", "//", "+", "-", "*", "/", "%", "==", "!=", "<", ">=", "and", "or"]],
    *[f"(P {operator} E)" for operator in ["=", "|=", "+=", "//="]],
    *[f"{name}(E)" for name in "map select map_values sort_by group_by unique_by min_by first any isempty walk".split()],
    *["[E]", "{a: (E), b: (E)}", "(if E then E else E end)", "(try E catch 0)", '"<\\(E)>"', "del(P)", "[path(P)]", "limit(2; E)"],
    *["((E) as $x | [$x, E])", "((E) as [$x, {a: $y}] | [$x, $y])", "(reduce (E) as $x (0; [., $x]))"],
    *["(foreach (E) as $x (0; . + 1; [., $x]))"],
    *["(def f(g): [g, E]; f(E))", "(label $out | E, break $out, 1)"],
]


def document(rng, depth):
    kind = rng.randrange(6 if depth else 4)
    if kind < 4:
        return rng.choice([[None, True, False], NUMBERS, NUMBERS, TEXTS][kind])
    items = [document(rng, depth - 1) for _ in range(rng.randrange(4))]
    return items if kind == 4 else dict(zip(rng.sample("abc", 3), items, strict=False))


def documents(rng):
    containers = [[], {}, [3, 1, 2, 1], ["a", "b"], [[1, 2], [3]], {"a": {"b": 1}, "b": [1, None]}, [{"a": 2}, {"a": 1}]]
    nested = (document(rng, 3) for _ in range(200))
    return [None, True, False, *NUMBERS, *TEXTS, *containers, *[it for it in nested if it and isinstance(it, list | dict)][:15]]


def composed(rng, depth):
    if depth == 0 or rng.random() < 0.15:
        return rng.choice(STEPS)
    return re.sub(r"\b[EP]\b", lambda hole: composed(rng, depth - 1) if hole[0] == "E" else rng.choice(PATHS), rng.choice(SHAPES))


def calls(rng, builtin):
    name, arity = builtin.split("/")
    if builtin in CALLS or arity == "0":
        return CALLS.get(builtin, [name])
    drawn = [[rng.choice(ARGUMENTS) for _ in range(int(arity))] for _ in range(2)]
    return [f"{name}({'; '.join(arguments)})" for arguments in [["."] * int(arity), *drawn]]


def is_close(a, b):
    if isinstance(a, list) and isinstance(b, list):
        return len(a) == len(b) and all(map(is_close, a, b))
    return a == b or (isinstance(a, int | float) and isinstance(b, int | float) and math.isclose(a, b, rel_tol=1e-12))


def run(command, text=None):
    return subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT_S, env=ENVIRONMENT, check=False)


def by_document(output):
    """Each line is the number of a document, and the text of its results or of an error."""
    return {int(number): results for number, results in (line.split(" ", 1) for line in output.stdout.split("\n")[:-1])}


class Comparison:
    def __init__(self, klog, broker, old_jq, new_jq, values):
        self.klog = [klog, "-b", broker]
        self.old_jq = old_jq
        self.new_jq = new_jq
        self.values = values
        self.records = "".join(json.dumps({"number": number, "document": it}) + "\n" for number, it in enumerate(values))
        self.topic = f"jq-{os.getpid()}"
        run([*self.klog, "produce", self.topic, "--create=1"], self.records).check_returncode()

    def check(self, code):
        """Returns the number of documents with an equal result, and what differs."""
        # The array hides from klog that the document is a field, whose names and types it would check.
        program = f'"\\(.number) \\([.document] | first | try ([{code}] | tojson) catch "{ERROR}")"'
        ours = run([*self.klog, "consume", self.topic, "-e", "-v", "--on-error", "skip", "--jq", f".value | {program}"])
        if ours.returncode != 0:
            return 0, ours.stderr.strip()
        found = by_document(ours)
        old = by_document(run([self.old_jq, "-r", program], self.records))
        new = by_document(run([self.new_jq, "-r", program], self.records))
        if not old and not new:
            return 0, "jq does not run it"
        equal_count = 0
        for number, value in enumerate(self.values):
            result = found.get(number)
            expected = {old.get(number, ERROR)}
            if ERROR in expected:
                expected.add(new.get(number, ERROR))
            if result is None:
                reason = re.search(rf"offset {number}: (.*)", ours.stderr)
                if not reason or not (REFUSALS.search(reason[1]) or expected == {ERROR}):
                    return 0, f"on {json.dumps(value)}: klog fails with {reason and reason[1]}"
            elif result in expected or (expected == {ERROR} and LENIENT.search(code)):
                equal_count += result not in (ERROR, "[]")
            elif (
                INEXACT.search(code) and result != ERROR and any(is_close(json.loads(result), json.loads(it)) for it in expected - {ERROR})
            ):
                equal_count += 1
            else:
                return 0, f"on {json.dumps(value)}: klog gives {result}, and jq {' or '.join(sorted(expected))}"
        return equal_count, None


def main():
    klog, broker, old_jq, new_jq, *seed = sys.argv[1:]
    rng = random.Random(int(seed[0]) if seed else 1)
    comparison = Comparison(klog, broker, old_jq, new_jq, documents(rng))
    builtins = [it for it in sorted(json.loads(run([new_jq, "-n", "builtins"]).stdout)) if not MISSING.match(it)]
    groups = {builtin: calls(rng, builtin) for builtin in builtins}
    groups |= {name: [name] for name in FORMATS}
    groups["generated expressions"] = [composed(rng, 3) for _ in range(COMPOSED_COUNT)]

    codes = [code for group in groups.values() for code in group]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        outcomes = dict(zip(codes, pool.map(comparison.check, codes), strict=True))
    failed = 0
    for name, group in groups.items():
        faults = [f"{code} {outcomes[code][1]}" for code in group if outcomes[code][1]]
        if not faults and not any(outcomes[code][0] for code in group):
            faults = ["no call had a result"]
        for fault in faults:
            print(f"FAIL jq {name}: {fault}")
        if not faults:
            print(f"PASS jq {name}")
        failed += bool(faults)
    print(f"{len(groups) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
