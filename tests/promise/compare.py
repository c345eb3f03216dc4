"""compare.py EXCEPTIONS PRESENT NAME=RELEASE...: prints what the present libraries lack, and fails if there is any."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from interface import Workspace


def accepts_as_before(old: str, new: str, present: dict[str, str]) -> bool:
    """Whether the signatures are equal, except for a parameter that now takes all that converts into a successor."""
    found = re.search(r"impl_trait\(trait_bound\(trait\(Into<(\w+)>\) modifier\(none\)\)\)", new)
    if not found or old == new:
        return old == new
    before = old.removeprefix(new[: found.start()]).removesuffix(new[found.end() :])
    return any(path.endswith(f"::{found[1]}::<From<{before}>>") for path in present)


def breaks(release: dict[str, str], present: dict[str, str], renamed: dict[str, str]) -> Iterator[tuple[str, str]]:
    gone: tuple[str, ...] = ()
    for path, old in sorted(release.items()):
        if path.startswith(gone):
            continue
        if path not in present:
            gone += (f"{path}::", f"{path}.", path + "{}")
            yield path, f"is gone: {old}"
            continue
        with_new_names = re.sub(r"\w+", lambda word: renamed.get(word[0], word[0]), old)
        if with_new_names != present[path] and not accepts_as_before(old, present[path], present):
            yield path, f"was {old}, is {present[path]}"


def main() -> int:
    exceptions, folder, *releases = sys.argv[1:]
    excepted = {line for line in Path(exceptions).read_text().splitlines() if line and not line.startswith("#")}
    workspace = Workspace(Path(folder))
    present, found = workspace.items(), {}
    for name, place in (release.split("=", 1) for release in releases):
        items = Workspace(Path(place)).items()
        if not items:
            sys.exit(f"{place} describes no library")
        print(f"{name}: {len(items)} items")
        found.update({f"{name} {path}": how for path, how in breaks(items, present, workspace.renamed)})
    wrong = sorted(excepted ^ found.keys())
    for item in wrong:
        print(item, found.get(item, "works, so remove it from the exceptions"))
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
