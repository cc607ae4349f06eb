"""Prints rustdoc's types and signatures, so that they are equal if only their spelling in the source differs."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace

from items import Crate, Item, Library
from rustdoc import Json

PRELUDE = {"option::Option", "result::Result", "string::String", "vec::Vec", "boxed::Box"}


def tagged(value: Json) -> tuple[str, Json]:
    """Splits one of rustdoc's enums into its variant and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


@dataclass(frozen=True)
class Printer:
    library: Library
    crate: Crate
    name_of: Callable[[Item], str]
    # The values of `Self`, and of the parameters of the type alias that is being expanded.
    bindings: dict[str, str] = field(default_factory=dict)

    def with_self(self, text: str) -> Printer:
        return replace(self, bindings={"Self": text})

    def bound_name(self, name: str) -> str:
        return self.bindings.get(name, name)

    def type(self, value: Json) -> str:
        kind, inner = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            # `Infallible` is an alias of the never type, and the stored listing has that name.
            case "primitive" if inner == "never":
                return "convert::Infallible"
            case "generic" | "primitive":
                return self.bound_name(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = self.bound_name(inner["lifetime"])
                lifetime = "" if lifetime in (None, "'_") else f"{lifetime} "
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{self.type(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = sorted(self.path(each["trait"]) for each in inner["traits"])
                if inner["lifetime"]:
                    traits.append(self.bound_name(inner["lifetime"]))
                return f"dyn {' + '.join(traits)}"
            case "function_pointer":
                return f"fn{self.inputs_and_output(inner['sig'])}"
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}{self.arguments(inner['args'])}"
        raise NotImplementedError(f"rustdoc's JSON has a new kind of type: {kind}")

    def path(self, path: Json) -> str:
        target = self.library.resolve(self.crate, path["id"])
        if isinstance(target, str):
            return (target.split("::")[1] if target in PRELUDE else target) + self.arguments(path["args"])
        if target.kind != "type_alias":
            return self.name_of(target) + self.arguments(path["args"])
        given = path["args"]["angle_bracketed"]["args"] if path["args"] else []
        lifetimes = (self.argument(each) for each in given if "lifetime" in each)
        others = (self.argument(each) for each in given if "lifetime" not in each)
        expander = Printer(self.library, target.crate, self.name_of)
        for parameter in target.inner["generics"]["params"]:
            kind, inner = tagged(parameter["kind"])
            value = next(lifetimes, "'_") if kind == "lifetime" else next(others, None)
            expander.bindings[parameter["name"]] = value or expander.type(inner["default"])
        return expander.type(target.inner["type"])

    def argument(self, value: Json) -> str:
        kind, inner = tagged(value)
        if kind == "lifetime":
            return self.bound_name(inner)
        return self.type(inner) if kind == "type" else inner["expr"]

    def arguments(self, value: Json) -> str:
        if value is None:
            return ""
        kind, inner = tagged(value)
        if kind == "parenthesized":
            return self.inputs_and_output({**inner, "inputs": [(None, each) for each in inner["inputs"]]})
        parts = [text for text in map(self.argument, inner["args"]) if text != "'_"]
        for constraint in inner["constraints"]:
            how, bound = tagged(constraint["binding"])
            text = f" = {self.argument(bound)}" if how == "equality" else f": {self.bounds(bound)}"
            parts.append(constraint["name"] + text)
        return angled(parts)

    def bound(self, value: Json) -> str:
        kind, inner = tagged(value)
        if kind == "trait_bound":
            return "?" * (inner["modifier"] == "maybe") + self.path(inner["trait"])
        return inner if kind == "outlives" else f"use<{', '.join(tagged(each)[1] for each in inner)}>"

    def bounds(self, values: list[Json]) -> str:
        return " + ".join(sorted(map(self.bound, values)))

    def generics(self, value: Json) -> tuple[str, str]:
        """Returns the parameters, and a `where` clause with all bounds, wherever the source puts them."""
        parameters, predicates = [], set()
        for parameter in value["params"]:
            name, (kind, inner) = parameter["name"], tagged(parameter["kind"])
            if kind == "lifetime":
                parameters.append(name)
                predicates |= {f"{name}: {other}" for other in inner["outlives"]}
            elif kind == "const":
                parameters.append(f"const {name}: {self.type(inner['type'])}")
            elif not inner["is_synthetic"]:
                parameters.append(f"{name} = {self.type(inner['default'])}" if inner["default"] else name)
                predicates |= {f"{name}: {self.bound(each)}" for each in inner["bounds"]}
        for kind, inner in map(tagged, value["where_predicates"]):
            if kind == "lifetime_predicate":
                predicates |= {f"{inner['lifetime']}: {other}" for other in inner["outlives"]}
            else:
                predicates |= {f"{self.type(inner['type'])}: {self.bound(each)}" for each in inner["bounds"]}
        return angled(parameters), f" where {', '.join(sorted(predicates))}" if predicates else ""

    def inputs_and_output(self, signature: Json) -> str:
        inputs = [("self: " if name == "self" else "") + self.type(each) for name, each in signature["inputs"]]
        output = self.type(signature["output"]) if signature["output"] else "()"
        return f"({', '.join(inputs)})" + ("" if output == "()" else f" -> {output}")

    def function(self, function: Json) -> str:
        parameters, where = self.generics(function["generics"])
        qualifiers = "async " * function["header"]["is_async"] + "unsafe " * function["header"]["is_unsafe"]
        return f"{qualifiers}fn{parameters}{self.inputs_and_output(function['sig'])}{where}"
