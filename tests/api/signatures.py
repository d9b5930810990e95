"""Types and signatures of rustdoc's JSON as text. Names of parameters are left out, since callers do not see them."""

from collections.abc import Callable, Iterable
from typing import Any

Json = dict[str, Any]


def variant(value: Json | str) -> tuple[str, Any]:
    """The tag and the contents of a serialized enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


class Signatures:
    def __init__(self, name_of: Callable[[Json], str]) -> None:
        self.name_of = name_of
        # What `Self` stands for, so that both spellings give the same text.
        self.self_type = "Self"

    def type(self, value: Json) -> str:
        kind, inner = variant(value)
        match kind:
            case "resolved_path":
                text = self.path(inner)
                return "Self" if text == self.self_type else text
            case "generic" | "primitive" | "lifetime":
                return inner
            case "type":
                return self.type(inner)
            case "const" | "constant":
                return inner["expr"]
            case "tuple":
                return f"({self.types(inner)}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref" | "raw_pointer":
                words = [inner.get("lifetime"), "mut" * inner["is_mutable"], self.type(inner["type"])]
                return ("&" if kind == "borrowed_ref" else "*") + " ".join(filter(None, words))
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = sorted(self.path(one["trait"]) for one in inner["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, inner["lifetime"]]))
            case "function_pointer":
                return self.function("", inner)
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}{self.arguments(inner['args'])}"
        raise ValueError(f"unknown kind of type: {kind}")

    def types(self, values: Iterable[Json]) -> str:
        return ", ".join(map(self.type, values))

    def optional(self, prefix: str, value: Json | None) -> str:
        return prefix + self.type(value) if value else ""

    def path(self, path: Json) -> str:
        return self.name_of(path) + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if not arguments:
            return ""
        kind, inner = variant(arguments)
        if kind == "parenthesized":
            return f"({self.types(inner['inputs'])}){self.optional(' -> ', inner['output'])}"
        return angled([*map(self.type, inner["args"]), *map(self.constraint, inner["constraints"])])

    def constraint(self, constraint: Json) -> str:
        kind, inner = variant(constraint["binding"])
        return constraint["name"] + (f" = {self.type(inner)}" if kind == "equality" else f": {self.bounds(inner)}")

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(sorted(map(self.bound, bounds)))

    def bound(self, bound: Json) -> str:
        kind, inner = variant(bound)
        if kind == "trait_bound":
            return "?" * (inner["modifier"] == "maybe") + self.path(inner["trait"])
        return f"use<{', '.join(variant(one)[1] for one in inner)}>" if kind == "use" else inner

    def generics(self, generics: Json | None) -> tuple[str, str]:
        """The parameters, and all their bounds as a where clause."""
        names, clauses = [], []
        for parameter in generics["params"] if generics else []:
            name, (kind, inner) = parameter["name"], variant(parameter["kind"])
            if kind == "const":
                names.append(f"const {name}: {self.type(inner['type'])}")
            elif not inner.get("is_synthetic"):
                names.append(name + self.optional(" = ", inner.get("default")))
                clauses += self.clauses(name, inner)
        for _, inner in map(variant, generics["where_predicates"] if generics else []):
            clauses += self.clauses(inner.get("lifetime") or self.type(inner["type"]), inner)
        return angled(names), " where " + ", ".join(sorted(clauses)) if clauses else ""

    def clauses(self, subject: str, limits: Json) -> list[str]:
        bounds = [*map(self.bound, limits.get("bounds", [])), *limits.get("outlives", [])]
        return [f"{subject}: {bound}" for bound in bounds]

    def function(self, name: str, function: Json) -> str:
        header, signature = function["header"], function["sig"]
        parameters, where = self.generics(function.get("generics"))
        inputs = ", ".join("self: " * (own == "self") + self.type(value) for own, value in signature["inputs"])
        words = "async " * header["is_async"] + "unsafe " * header["is_unsafe"] + f"fn {name}".strip()
        return f"{words}{parameters}({inputs}){self.optional(' -> ', signature['output'])}{where}"
