"""Lists a library's public API as facts, each of which some program may rely on.

A fact is a path and a description, such as `model::Offset` and `impl clone::Clone`. A field's path is `Type.field`. A type
with several paths has its members under one of them. Losing or changing a fact is a break, and so is a new member of
a type that is `exhaustive`.
"""

from dataclasses import dataclass, field
from functools import cache

from items import TYPES, Export, Item, Library
from signatures import Printer, tagged

Fact = tuple[str, str]

EXHAUSTIVE = "exhaustive"
PROVIDED = "has a default"
# Only the compiler can name these.
UNSTABLE_TRAITS = ("marker::Freeze", "marker::UnsafeUnpin", "marker::StructuralPartialEq", "clone::TrivialClone")


@dataclass
class Listing:
    facts: set[Fact] = field(default_factory=set)
    # The facts that `#[doc(hidden)]` keeps out of the API.
    hidden: set[Fact] = field(default_factory=set)
    # For a field, a variant or a required item of a trait, the path of its owner.
    owners: dict[Fact, str] = field(default_factory=dict)


def list_api(library: Library, crate: str, released: set[Fact]) -> Listing:
    """Lists the API of a crate. A type keeps the name that it has in `released` if that name still leads to it."""
    return Lister(library, crate, released).run()


class Lister:
    def __init__(self, library: Library, crate: str, released: set[Fact]) -> None:
        self.library = library
        self.exports = library.exports(crate)
        self.released_types = {path for path, text in released if text.split("<")[0].split(" ")[0] in TYPES}
        self.listing = Listing()
        self.visible: set[Fact] = set()
        # Types without a path are named after their crate. Programs can still use them, through a signature.
        self.unnameable: set[Item] = set()
        self.main_name = cache(self.choose_name)

    def run(self) -> Listing:
        for item, exports in self.exports.items():
            for export in exports:
                self.add_export(item, export)
        # Each type and impl can mention more types, from more crates.
        listed_types: set[Item] = set()
        listed_impls: set[Item] = set()
        while True:
            types = self.unnameable - listed_types
            for item in types:
                self.add_type(item, self.name_of(item), False)
            listed_types |= types
            impls = {item for item in self.impls() if item not in listed_impls and self.add_impl(item)}
            listed_impls |= impls
            if not types and not impls:
                break
        self.listing.hidden = self.listing.facts - self.visible
        return self.listing

    def add(self, path: str, text: str, is_hidden: bool, owner: str | None = None) -> None:
        self.listing.facts.add((path, text))
        if not is_hidden:
            self.visible.add((path, text))
        if owner:
            self.listing.owners[path, text] = owner

    def choose_name(self, item: Item) -> str:
        def rank(export: Export) -> tuple[bool, bool, bool, int, str]:
            path = export.path
            return path not in self.released_types, export.is_hidden, export.is_deprecated, path.count("::"), path

        unnameable = f"({item.crate.name})::{item.name}"
        if item not in self.exports:
            return unnameable
        best = min(self.exports[item], key=rank).path
        return unnameable if best not in self.released_types and unnameable in self.released_types else best

    def name_of(self, item: Item) -> str:
        name = self.main_name(item)
        if name.startswith("("):
            self.unnameable.add(item)
        return name

    def is_hidden(self, item: Item) -> bool:
        return all(export.is_hidden for export in self.exports[item]) if item in self.exports else item.is_hidden

    def printer(self, item: Item, is_hidden: bool) -> Printer:
        """Returns a printer for an item's signature. A hidden item does not draw the types that it uses into the API."""
        return Printer(self.library, item.crate, self.main_name if is_hidden else self.name_of)

    def add_export(self, item: Item | str, export: Export) -> None:
        path, is_hidden = export.path, export.is_hidden
        if isinstance(item, str):
            self.add(path, f"= {item}", is_hidden)
        elif item.kind not in TYPES:
            self.add_simple(item, path, self.printer(item, is_hidden), is_hidden)
        else:
            name = self.main_name(item) if is_hidden else self.name_of(item)
            if path == name:
                self.add_type(item, path, is_hidden)
            else:
                self.add(path, f"= {name}", is_hidden)
            if not export.is_alias and item.kind == "enum":
                self.add(path, "variants can be imported", is_hidden)
            has_constructor = item.kind == "struct" and tagged(item.inner["kind"])[0] != "plain"
            if not export.is_alias and has_constructor and self.is_exhaustive(item):
                self.add(path, "constructor", is_hidden)

    def add_simple(self, item: Item, path: str, printer: Printer, is_hidden: bool, suffix: str = "") -> Fact:
        """Adds an item without members, and returns its main fact."""
        inner = item.inner
        match item.kind:
            case "function":
                text = printer.function(inner)
                if inner["header"]["is_const"]:
                    self.add(path, "usable in const", is_hidden)
            case "constant" | "assoc_const":
                text = f"const: {printer.type(inner['type'])}"
            case "static":
                text = f"static: {printer.type(inner['type'])}"
            case "type_alias":
                text = f"type{printer.generics(inner['generics'])[0]} = {printer.type(inner['type'])}"
            case "assoc_type":
                text = f"type{printer.generics(inner['generics'])[0]}: {printer.bounds(inner['bounds'])}".rstrip(": ")
            case "module" | "macro" | "variant":
                text = item.kind
            case kind:
                raise NotImplementedError(f"{path} is a {kind}, which tests/api cannot list")
        self.add(path, text + suffix, is_hidden)
        return path, text + suffix

    @staticmethod
    def fields(item: Item) -> tuple[str, list[Item], bool]:
        """Returns the shape of a struct or variant, its public fields, and whether it has private ones."""
        shape, inner = tagged(item.inner["kind"])
        if inner is None:
            return "", [], False
        if shape == "tuple":
            public = item.children(inner)
            return " (..)", public, len(public) < len(inner)
        return " {..}", item.children(inner["fields"]), inner["has_stripped_fields"]

    def is_exhaustive(self, item: Item) -> bool:
        return not item.is_non_exhaustive and (item.kind == "enum" or not self.fields(item)[2])

    def add_fields(self, item: Item, path: str, self_type: str, is_hidden: bool) -> None:
        shape, fields, _ = self.fields(item)
        if self.is_exhaustive(item):
            self.add(path, EXHAUSTIVE, is_hidden)
            self.add(path, f"literal{shape}", is_hidden)
        for each in fields:
            hidden = is_hidden or each.is_hidden
            text = self.printer(each, hidden).with_self(self_type).type(each.inner)
            self.add(f"{path}.{each.name}", f": {text}", hidden, path)

    def add_type(self, item: Item, path: str, is_hidden: bool) -> None:
        inner, printer = item.inner, self.printer(item, is_hidden)
        parameters, where = printer.generics(inner["generics"])
        supertraits = f" : {printer.bounds(inner['bounds'])}" if inner.get("bounds") else ""
        self.add(path, f"{item.kind}{parameters}{supertraits}{where}", is_hidden)
        if item.kind == "struct":
            self.add_fields(item, path, path, is_hidden)
        elif item.kind == "enum":
            if self.is_exhaustive(item):
                self.add(path, EXHAUSTIVE, is_hidden)
            for variant in item.children(inner["variants"]):
                name, hidden = f"{path}::{variant.name}", is_hidden or variant.is_hidden
                value = variant.inner["discriminant"]
                self.add(name, f"variant = {value['value']}" if value else "variant", hidden, path)
                self.add_fields(variant, name, path, hidden)
        elif item.kind == "trait":
            self.add(path, EXHAUSTIVE, is_hidden)
            if inner["is_dyn_compatible"]:
                self.add(path, "usable as dyn", is_hidden)
            for member in item.children(inner["items"]):
                name, hidden = f"{path}::{member.name}", is_hidden or member.is_hidden
                fact = self.add_simple(member, name, self.printer(member, hidden), hidden)
                default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]
                if member.inner[default]:
                    self.add(name, PROVIDED, hidden)
                else:
                    self.listing.owners[fact] = path
        else:
            raise NotImplementedError(f"{path} is a {item.kind}, which tests/api cannot list")

    def impls(self) -> list[Item]:
        """Returns the impls of the crates read so far, without those that follow from a blanket impl."""
        return [
            Item(crate, key)
            for crate in self.library.crates.values()
            for key, data in crate.index.items()
            if "impl" in data["inner"]
            and not data["inner"]["impl"]["blanket_impl"]
            and not data["inner"]["impl"]["is_negative"]
        ]

    def add_impl(self, item: Item) -> bool:
        """Adds an impl, or returns false if its header has a type of the workspace that is not in the API so far."""
        inner = item.inner
        # Reading a crate takes seconds, and one that no signature has led to has no type in the API.
        if not self.library.is_read(item.crate, [inner["for"], inner["trait"]]):
            return False
        mentioned: list[Item] = []

        def note(each: Item) -> str:
            mentioned.append(each)
            return self.main_name(each)

        def is_in_api() -> bool:
            return bool(mentioned) and all(each in self.exports or each in self.unnameable for each in mentioned)

        header = Printer(self.library, item.crate, note)
        self_type = header.type(inner["for"])
        if mentioned and not is_in_api():
            return False
        trait = header.with_self(self_type).path(inner["trait"]) if inner["trait"] else ""
        if trait in UNSTABLE_TRAITS or "(private" in self_type + trait:
            return True
        if not is_in_api():
            return False
        path = self.main_name(mentioned[0])
        is_hidden = item.is_hidden or any(map(self.is_hidden, mentioned))
        parameters, where = header.generics(inner["generics"])
        if trait:
            printer = self.printer(item, is_hidden).with_self(self_type)
            types = [each for each in item.children(inner["items"]) if each.kind == "assoc_type"]
            values = "".join(sorted(f", {each.name} = {printer.type(each.inner['type'])}" for each in types))
            target = "" if self_type == path or inner["is_synthetic"] else f" for {self_type}"
            self.add(path, f"impl {trait}{target}{where}{values}", is_hidden)
            return True
        # Methods belong to the impl's arguments and bounds, but not to its lifetimes alone.
        is_plain = not where and all(part.startswith("'") for part in self_type[len(path) + 1 : -1].split(", ") if part)
        suffix = "" if is_plain else f" in impl{parameters} {self_type}{where}"
        for member in item.children(inner["items"]):
            hidden = is_hidden or member.is_hidden
            printer = self.printer(member, hidden).with_self(self_type)
            self.add_simple(member, f"{path}::{member.name}", printer, hidden, suffix)
        return True
