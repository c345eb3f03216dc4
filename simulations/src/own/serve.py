"""Calls a placement rule for each line of the standard input, and answers with a line.

The length and the bytes of the rule's file come first. `python.rs` is the other side.
"""

import json
import os
import pathlib
import random
import sys
import threading
import time
import traceback
import types
from collections.abc import Mapping
from typing import TextIO


def end_with(parent: int) -> None:
    """A rule that hangs must not outlive a simulator that was killed."""
    while os.getppid() == parent:
        time.sleep(1)
    os._exit(1)


def serve(answers: TextIO, file: str, name: str, seed: str, parameters: str) -> None:
    random.seed(int(seed))
    sys.path[0] = str(pathlib.Path(file).parent)
    module = sys.modules["<rule>"] = types.ModuleType("<rule>")
    module.__file__ = file
    questions = sys.stdin.buffer
    exec(compile(questions.read(int(questions.readline())), file, "exec"), vars(module))  # noqa: S102
    rule = vars(module).get(name)
    if rule is None:
        raise NameError(f"{file} has no function {name}")
    before: dict[tuple[str, int], str] = {}
    for line in questions:
        nodes, pairs = json.loads(line)
        slots = [(service, number) for service, number in pairs]
        owners = rule(nodes, list(slots), before, **json.loads(parameters))
        if not isinstance(owners, Mapping):
            raise TypeError(f"it must return a dict from slots to nodes, not {type(owners).__name__}")
        if strange := owners.keys() - set(slots):
            raise KeyError(f"there is no slot {strange.pop()!r}")
        before = dict(owners)
        named = [str(owners[slot]) if slot in owners else None for slot in slots]
        print(json.dumps({"owners": named}), file=answers, flush=True)


def main() -> None:
    threading.Thread(target=end_with, args=[os.getppid()], daemon=True).start()
    # What the rule prints goes to the standard error.
    with os.fdopen(os.dup(1), "w") as answers:
        os.dup2(2, 1)
        sys.stdout = sys.stderr
        try:
            serve(answers, *sys.argv[1:])
        except Exception as error:  # noqa: BLE001
            frames = [one for one in traceback.extract_tb(error.__traceback__) if not one.filename.startswith("<")]
            place = f" ({pathlib.Path(frames[-1].filename).name}, line {frames[-1].lineno})" if frames else ""
            print(json.dumps({"failure": f"raised {type(error).__name__}: {error!s:.300}{place}"}), file=answers)


main()
