"""Finds the items that a library exports, by following its modules and re-exports across the crates of a workspace."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property

from rustdoc import Json, Workspace

TYPES = ("struct", "enum", "union", "trait")
NAMESPACES = {"function": "value", "constant": "value", "static": "value", "macro": "macro"}


class Crate:
    """Rustdoc's JSON for one crate. IDs are valid only within it."""

    def __init__(self, name: str, data: Json) -> None:
        self.name = name
        self.root: int = data["root"]
        self.paths = {int(key): value for key, value in data["paths"].items()}
        self.index = {int(key): value for key, value in data["index"].items() if value["crate_id"] == 0}

    @cached_property
    def definitions(self) -> dict[tuple[str, ...], int]:
        return {(path["kind"], *path["path"]): key for key, path in self.paths.items() if key in self.index}


@dataclass(frozen=True)
class Item:
    crate: Crate
    id: int

    @property
    def data(self) -> Json:
        return self.crate.index[self.id]

    @property
    def name(self) -> str:
        return self.data["name"]

    @property
    def kind(self) -> str:
        return next(iter(self.data["inner"]))

    @property
    def inner(self) -> Json:
        return self.data["inner"][self.kind]

    @property
    def is_hidden(self) -> bool:
        return {"other": "#[doc(hidden)]"} in self.data["attrs"]

    @property
    def is_non_exhaustive(self) -> bool:
        return "non_exhaustive" in self.data["attrs"]

    def children(self, ids: list[int | None]) -> list[Item]:
        """Returns the public ones of these members."""
        return [Item(self.crate, key) for key in ids if key is not None and key in self.crate.index]


@dataclass(frozen=True)
class Export:
    """One public name of an item. A string stands for an item of a dependency."""

    path: str
    item: Item | str
    is_hidden: bool
    is_deprecated: bool
    # A type alias cannot stand in for a tuple constructor, or in an import of variants.
    is_alias: bool = False


@dataclass
class Library:
    workspace: Workspace
    crates: dict[str, Crate] = field(default_factory=dict)

    def crate(self, name: str) -> Crate:
        if name not in self.crates:
            self.crates[name] = Crate(name, self.workspace.document(name))
        return self.crates[name]

    def is_read(self, crate: Crate, value: Json) -> bool:
        """Returns whether every workspace crate that a part of the JSON refers to has been read."""
        if isinstance(value, dict):
            home = crate.paths.get(value.get("id", -1), {"path": [None]})["path"][0]
            if home in self.workspace.calls and home not in self.crates:
                return False
            value = list(value.values())
        return not isinstance(value, list) or all(self.is_read(crate, each) for each in value)

    def resolve(self, crate: Crate, key: int) -> Item | str:
        """Returns an item of the workspace, or the short name of an item of a dependency."""
        if key in crate.index:
            return Item(crate, key)
        if key not in crate.paths:
            return "(private)"
        kind, path = crate.paths[key]["kind"], crate.paths[key]["path"]
        if path[0] not in self.workspace.calls:
            # Dependencies move items between their private modules, and between core, alloc and std.
            owner = path[1] if path[0] in ("core", "alloc", "std") and len(path) > 2 else path[0]
            return f"{owner}::{path[-1]}"
        home = self.crate(path[0])
        found = home.definitions.get((kind, *path))
        return f"(private {path[-1]})" if found is None else Item(home, found)

    def exports(self, crate_name: str) -> dict[Item | str, list[Export]]:
        """Returns every item that the crate exports, with all of its paths."""
        found = defaultdict(list)

        def visit(module: Export, ancestors: tuple[Item, ...]) -> None:
            assert isinstance(module.item, Item)
            for name in self.names(module.item, ()):
                path = f"{module.path}::{name.path}" if module.path else name.path
                item = self.without_alias(name.item)
                hidden, deprecated = module.is_hidden or name.is_hidden, module.is_deprecated or name.is_deprecated
                export = Export(path, item, hidden, deprecated, item != name.item)
                found[item].append(export)
                if isinstance(item, Item) and item.kind == "module" and item not in ancestors:
                    visit(export, (*ancestors, item))

        root = Item(self.crate(crate_name), self.crate(crate_name).root)
        visit(Export("", root, False, False), (root,))
        return found

    def names(self, scope: Item, importers: tuple[Item, ...]) -> Iterator[Export]:
        """Yields the names in a module or enum. Its own names shadow those of its globs."""
        own, globbed = [], []
        for child in scope.children(scope.inner["variants" if scope.kind == "enum" else "items"]):
            deprecated = child.data["deprecation"] is not None
            if child.kind == "use":
                key = child.inner["id"]
                target = child.inner["source"] if key is None else self.resolve(child.crate, key)
                if isinstance(target, str) and target.startswith("(private"):
                    raise LookupError(f"rustdoc's JSON lacks {child.inner['source']}, used in {child.crate.name}")
                hidden = child.is_hidden or (isinstance(target, Item) and target.is_hidden)
                if not child.inner["is_glob"] or isinstance(target, str):
                    name = "*" if child.inner["is_glob"] else child.inner["name"]
                    own.append(Export(name, target, hidden, deprecated))
                elif target not in importers:
                    for each in self.names(target, (*importers, scope)):
                        globbed.append(Export(each.path, each.item, hidden or each.is_hidden, each.is_deprecated))
            elif child.kind != "impl" and not (child.kind == "module" and child.inner["is_stripped"]):
                own.append(Export(child.name, child, child.is_hidden, deprecated))

        def slot(name: Export) -> tuple[str, str]:
            return name.path, NAMESPACES.get(name.item.kind, "type") if isinstance(name.item, Item) else "type"

        taken = {slot(name) for name in own}
        yield from own
        yield from (name for name in globbed if slot(name) not in taken)

    def without_alias(self, item: Item | str) -> Item | str:
        """Follows a type alias that only renames a type of the workspace."""
        if isinstance(item, str) or item.kind != "type_alias" or "resolved_path" not in item.inner["type"]:
            return item
        path = item.inner["type"]["resolved_path"]
        target = self.without_alias(self.resolve(item.crate, path["id"]))
        if isinstance(target, str) or target.kind not in TYPES:
            return item
        arguments = path["args"]["angle_bracketed"]["args"] if path["args"] else []
        passed = [each.get("lifetime") or each.get("type", {}).get("generic") for each in arguments]
        declared = [parameter["name"] for parameter in item.inner["generics"]["params"]]
        return target if passed == declared and len(declared) == len(target.inner["generics"]["params"]) else item
