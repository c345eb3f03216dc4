"""Lists the public items of a workspace from rustdoc's JSON, under each path by which a program can name them."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
# The name of a crate, and one of its items.
Item = tuple[str, Json]

# Programs can't name these traits, or don't rely on them.
IGNORED_TRAITS = {"Freeze", "RefUnwindSafe", "StructuralPartialEq", "UnsafeUnpin", "UnwindSafe"}


def kind_of(item: Json) -> tuple[str, Json]:
    ((kind, inner),) = item["inner"].items()
    return kind, inner


def shape(value: Json) -> str:
    """A type or a signature as text. Types have only their names, because they may move between modules."""
    if isinstance(value, list):
        return ", ".join(map(shape, value))
    if not isinstance(value, dict):
        return str(value or "")
    if "path" in value:
        name, args = value["path"].split("::")[-1], shape(value["args"])
        return f"{name}<{args}>" if args else name
    parts = []
    for key, inner in value.items():
        text = "" if key == "lifetime" else shape(inner)
        if text:
            is_plain = key in ("resolved_path", "angle_bracketed", "args", "type", "primitive", "generic")
            parts.append(text if is_plain else f"{key}({text})")
    return " ".join(parts)


def signature(item: Json) -> str:
    kind, inner = kind_of(item)
    if kind == "function":
        inputs = shape([one for _, one in inner["sig"]["inputs"]])
        return f"{'async ' * inner['header']['is_async']}fn({inputs}) -> {shape(inner['sig']['output'])}"
    if kind in ("constant", "assoc_const", "static", "type_alias"):
        return shape(inner["type"])
    return shape(inner) if kind == "struct_field" else kind


class Workspace:
    def __init__(self, folder: Path) -> None:
        self.crates = {file.stem: json.loads(file.read_text()) for file in folder.glob("*.json")}
        # The present name for each deprecated alias that `items` has met.
        self.renamed: dict[str, str] = {}
        # A re-export names the place at which an item of another crate is defined.
        self.defined = {
            (tuple(place["path"]), place["kind"]): (name, crate["index"][number])
            for name, crate in self.crates.items()
            for number, place in crate["paths"].items()
            if place["crate_id"] == 0 and number in crate["index"]
        }

    def items(self) -> dict[str, str]:
        """The signature for each path."""
        roots = (root for name, crate in self.crates.items() for root in self.find(name, [crate["root"]]))
        return dict(fact for root in roots for fact in self.facts(root[0], root))

    def find(self, crate: str, numbers: list[int | None]) -> Iterator[Item]:
        for number in map(str, numbers):
            if item := self.crates[crate]["index"].get(number):
                yield crate, item
            elif place := self.crates[crate]["paths"].get(number):
                foreign = (crate, {"inner": {"foreign": {}}, "attrs": []})
                yield self.defined.get((tuple(place["path"]), place["kind"]), foreign)

    def members(self, path: str, crate: str, owner: int, numbers: list[int | None]) -> Iterator[tuple[str, str]]:
        for _, item in self.find(crate, numbers):
            kind, inner = kind_of(item)
            if kind == "use":
                for target in self.find(crate, [inner["id"]]):
                    yield from self.facts(path if inner["is_glob"] else f"{path}::{inner['name']}", target)
            elif kind != "impl":
                yield from self.facts(path + ("." if kind == "struct_field" else "::") + item["name"], (crate, item))
            elif not inner["trait"]:
                yield from self.members(path, crate, owner, inner["items"])
            elif not (inner["blanket_impl"] or inner["is_negative"] or shape(inner["trait"]) in IGNORED_TRAITS):
                # Rustdoc also lists the conversions from this type. They belong to their targets.
                target = inner["for"].get("resolved_path", {}).get("id", owner)
                if target == owner:
                    yield f"{path}::<{shape(inner['trait'])}>", "impl"

    def facts(self, path: str, found: Item) -> Iterator[tuple[str, str]]:
        crate, item = found
        kind, inner = kind_of(item)
        if kind == "type_alias" and item["deprecation"]:
            successor = inner["type"]["resolved_path"]
            self.renamed[item["name"]] = shape(successor)
            yield from self.facts(path, next(self.find(crate, [successor["id"]])))
            return
        yield path + "()" * (kind == "function"), signature(item)
        if kind not in ("module", "struct", "enum", "variant", "trait"):
            return
        parts, is_closed = inner.get("variants", []), kind != "module" and "non_exhaustive" not in item["attrs"]
        if isinstance(inner.get("kind"), dict):
            (body,) = inner["kind"].values()
            parts = body if isinstance(body, list) else body["fields"] + [None] * body["has_stripped_fields"]
        yield from self.members(path, crate, item["id"], parts + inner.get("items", []) + inner.get("impls", []))
        # A further field, variant or required method breaks programs that list them all.
        if is_closed and None not in parts:
            listed = (one for _, one in self.find(crate, parts + inner.get("items", [])))
            yield path + "{}", " ".join(sorted(one["name"] for one in listed if not kind_of(one)[1].get("has_body")))
