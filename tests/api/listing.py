"""The public API of a crate as facts about paths. A compatible change adds facts and never removes one."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from signatures import Json, Signatures, variant

Listing = dict[str, set[str]]

# Traits that stable code cannot name, or that nearly any private field would change.
UNLISTED_TRAITS = {"Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin", "UnwindSafe"}
# Names that several modules of the standard library have.
AMBIGUOUS = {"Error", "IntoIter", "Iter", "Ordering", "Result", "SocketAddr", "Write"}


def write(listing: Listing) -> str:
    lines = []
    for path, facts in sorted(listing.items()):
        traits = {fact for fact in facts if fact.startswith("is ")}
        lines += [path, *(f"  {fact}" for fact in sorted(facts - traits))]
        if traits:
            lines.append("  is " + " | ".join(sorted(fact.removeprefix("is ") for fact in traits)))
    return "\n".join(lines) + "\n"


def read(text: str) -> Listing:
    listing: Listing = {}
    facts: set[str] = set()
    for line in text.splitlines():
        if line.startswith("  is "):
            facts.update(f"is {name}" for name in line.removeprefix("  is ").split(" | "))
        elif line.startswith("  "):
            facts.add(line.strip())
        else:
            facts = listing.setdefault(line, set())
    return listing


def breaks(released: Listing, document: Json) -> list[str]:
    """A report on each path that has lost a fact in the crate with this rustdoc `document`."""
    current = Crate(document, released).listing()
    reports = []
    for path, facts in sorted(released.items()):
        if path not in current:
            reports.append(f"{path} is gone")
        elif lost := facts - current[path]:
            changes = [f"- {fact}" for fact in sorted(lost)] + [f"+ {fact}" for fact in sorted(current[path] - facts)]
            reports.append("\n  ".join([f"{path} has changed", *changes]))
    return reports


def additions(releases: list[Listing], document: Json) -> Listing:
    """The facts of the crate with this rustdoc `document` that no release has."""
    current = Crate(document, {path for release in releases for path in release}).listing()
    added = {path: facts.difference(*(one.get(path, ()) for one in releases)) for path, facts in current.items()}
    return {path: facts for path, facts in added.items() if facts}


class Crate:
    """An item is known by a public path, a `released` one if it has any, so it may move between private modules."""

    def __init__(self, document: Json, released: Collection[str] = ()) -> None:
        own = {int(id): item for id, item in document["index"].items() if item["crate_id"] == 0}
        self.items = {id: item for id, item in own.items() if item["visibility"] in ("public", "default")}
        self.private = {id: item for id, item in own.items() if id not in self.items}
        self.definitions = {int(id): entry["path"] for id, entry in document["paths"].items()}
        self.text = Signatures(self.name_of)
        self.exports = list(self.walk(document["root"], ""))
        self.pathless = own.keys() - {id for _, id in self.exports}
        # Types without a path are listed as `_::Name` if a signature has them. They keep that name if they get a path.
        new = self.items.keys() - self.pathless - {id for path, id in self.exports if path in released}
        new = {id for id in new if "type_alias" not in self.items[id]["inner"]}
        self.names = {id: self.unnamed(id) for id in new if self.unnamed(id) in released}
        for path, id in sorted(self.exports, key=lambda one: (one[0] not in released, len(one[0]), one[0])):
            self.names.setdefault(id, path)
        self.exports += [(name, id) for id, name in self.names.items() if name.startswith("_::")]

    def unnamed(self, id: int) -> str:
        return f"_::{self.items[id]['name']}"

    def walk(self, module: int, prefix: str) -> Iterator[tuple[str, int]]:
        _, contents = variant((self.items.get(module) or self.private[module])["inner"])
        for id in contents.get("items", contents.get("variants")):
            if id not in self.items:
                continue
            name, (kind, inner) = self.items[id]["name"], variant(self.items[id]["inner"])
            if kind == "use":
                name, id = inner["name"], inner["id"]
                if inner["is_glob"]:
                    yield from self.walk(id, prefix)
                    continue
            yield prefix + name, id
            if id in self.items and "module" in self.items[id]["inner"]:
                yield from self.walk(id, f"{prefix}{name}::")

    def name_of(self, path: Json) -> str:
        id = path["id"]
        if id in self.items:
            if id not in self.names:
                self.names[id] = self.unnamed(id)
                self.exports.append((self.names[id], id))
            return self.names[id]
        parts = self.definitions.get(id) or path["path"].split("::")
        if parts[0] in ("alloc", "core", "std"):
            return f"{parts[1]}::{parts[-1]}" if parts[-1] in AMBIGUOUS and parts[1] != "result" else parts[-1]
        return "::".join(parts[:1] + parts[1:][-1:])

    def listing(self) -> Listing:
        listing: Listing = defaultdict(set)
        # The list grows while it is read.
        for path, id in self.exports:
            name = self.name_of({"id": id, "path": path})
            listing[path].update(self.facts(self.items[id]) if id in self.items and name == path else [f"use {name}"])
        return dict(listing)

    def facts(self, item: Json) -> Iterator[str]:
        name, (kind, inner), text = item["name"], variant(item["inner"]), self.text
        if kind in ("module", "macro"):
            yield kind
            return
        generics = "".join(text.generics(inner.get("generics")))
        match kind:
            case "function":
                yield text.function(name, inner)
                if inner["header"]["is_const"]:
                    yield f"const fn {name}"
            case "constant" | "assoc_const" | "static":
                yield f"{'static' if kind == 'static' else 'const'} {name}: {text.type(inner['type'])}"
            case "type_alias" | "assoc_type":
                bounds = f": {text.bounds(inner['bounds'])}" if inner.get("bounds") else ""
                yield f"type {name}{generics}{bounds}{text.optional(' = ', inner['type'])}"
            case "struct":
                yield f"struct{generics}"
                yield from self.fields(item, inner["kind"])
            case "variant":
                yield f"variant {name}: {'; '.join(self.fields(item, inner['kind']))}".removesuffix(": unit")
            case "enum":
                variants = [self.items[id] for id in inner["variants"]]
                yield f"enum{generics}"
                yield from (fact for one in variants for fact in self.facts(one))
                if "non_exhaustive" not in item["attrs"]:
                    yield f"exactly {len(variants)} variants"
            case "trait":
                yield f"{'unsafe ' * inner['is_unsafe']}trait{generics}: {text.bounds(inner['bounds'])}".rstrip(": ")
                yield from self.trait(inner)
            case _:
                raise ValueError(f"unknown kind of item: {kind} {name}")
        for id in inner.get("impls", []):
            yield from self.implementation(self.items[id]["inner"]["impl"], item["id"]) if id in self.items else []

    def fields(self, item: Json, shape: Json | str) -> Iterator[str]:
        kind, inner = variant(shape)
        is_exhaustive = "non_exhaustive" not in item["attrs"]
        if inner is None:
            yield from ["unit"] * is_exhaustive
            return
        ids = inner if kind == "tuple" else inner["fields"]
        fields = [self.items[id] for id in ids if id in self.items]
        yield from sorted(f".{one['name']}: {self.text.type(one['inner']['struct_field'])}" for one in fields)
        if is_exhaustive and len(fields) == len(ids):
            yield f"exactly {len(ids)} fields"

    def trait(self, trait: Json) -> Iterator[str]:
        required = []
        for member in (self.items[id] for id in trait["items"]):
            yield from self.facts(member)
            _, inner = variant(member["inner"])
            if not (inner.get("has_body") or inner.get("value")):
                required.append(member["name"])
        yield f"requires ({', '.join(sorted(required))})"
        if trait["is_dyn_compatible"]:
            yield "dyn compatible"
        for block in (self.items[id]["inner"]["impl"] for id in trait["implementations"]):
            # The crate's own types list their traits themselves.
            if block["for"].get("resolved_path", {}).get("id") not in self.items:
                yield from self.implementation(block, None)

    def is_internal(self, value: object, owner: int | None) -> bool:
        """Whether `value` mentions an item of this crate, other than `owner`, that has no public path."""
        if isinstance(value, dict):
            id = value.get("id")
            return id != owner and id in self.pathless or self.is_internal([*value.values()], owner)
        return isinstance(value, list) and any(self.is_internal(one, owner) for one in value)

    def implementation(self, block: Json, owner: int | None) -> list[str]:
        trait, text = block["trait"], self.text
        if block["blanket_impl"] or block["is_negative"] or trait and trait["path"] in UNLISTED_TRAITS:
            return []
        target = block["for"].get("resolved_path", {}).get("id")
        if target != owner and target in self.items or self.is_internal([trait, block["for"]], owner):
            return []
        subject = text.self_type = text.type(block["for"])
        parameters, where = text.generics(block["generics"])
        members = [self.items[id] for id in block["items"] if id in self.items]
        is_plain = subject == f"{self.names.get(owner)}{parameters}"
        # The conditions of an auto trait follow from private fields.
        context = "" if block["is_synthetic"] else ("" if is_plain else f" for {subject}") + where
        if trait:
            types = sorted(fact for one in members if "assoc_type" in one["inner"] for fact in self.facts(one))
            facts = ["; ".join([f"is {text.path(trait)}{context}", *types])]
        else:
            facts = [fact + (context and f" [{context.strip()}]") for one in members for fact in self.facts(one)]
        text.self_type = "Self"
        return facts
