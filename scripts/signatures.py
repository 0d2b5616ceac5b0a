#!/usr/bin/env python3
"""Checks that every public item of a release still exists with the same types. `cargo xtask api` runs it.

Usage: scripts/signatures.py RELEASED_DIR CURRENT_DIR

Each directory contains the rustdoc JSON of all library crates. This check complements cargo-semver-checks, which
neither compares types nor follows re-exports between crates. A type is identified by a public path that both versions
have, so it can move or be renamed as long as its old paths remain.

A more general signature is also a change, and so is another implementation of a generic trait. The compiler infers
types from the only candidate, so both can break a call such as `register(name.as_ref())`.
"""

import gc
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
Key = tuple[str, ...]  # The kind of an item and the path of its definition, which may be private.
Family = tuple[str, str]  # A type and a generic trait, both without their arguments.
Scope = dict[str, str]  # Replacements for `Self` and for the names of generic parameters.

# Traits that programs cannot use as bounds, or that cargo-semver-checks covers.
IGNORED_TRAITS = ("Drop", "Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin", "UnwindSafe")
UNNAMEABLE = "private "
# Generic traits that other crates' types are assumed to implement already.
COMPARISONS = ("PartialEq", "PartialOrd")
# Generic traits that every type implements for itself.
REFLEXIVE = ("core::convert::From", "core::borrow::Borrow")
OPERATORS = (("core", "ops", "arith"), ("core", "ops", "bit"))


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialized Rust enum into its tag and payload."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


class Crate:
    """The rustdoc JSON of one crate."""

    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_bytes())
        self.index: dict[str, Json] = document["index"]
        self.paths: dict[str, Json] = document["paths"]
        self.root = self.item(document["root"])

    def item(self, id: int) -> Json:
        return self.index[str(id)]

    def key(self, id: int) -> Key:
        if summary := self.paths.get(str(id)):
            return (summary["kind"], *summary["path"])
        # Rustdoc can omit a private type, but keep an impl that refers to it.
        return ("unknown", self.root["name"], self.index.get(str(id), {}).get("name", "type"))


class Version:
    """The crates of one version, and the definition behind each public path."""

    def __init__(self, directory: Path) -> None:
        self.crates = {file.stem: Crate(file) for file in sorted(directory.glob("*.json"))}
        self.items = {
            crate.key(item["id"]): (crate, item)
            for crate in self.crates.values()
            for id, item in crate.index.items()
            if item["crate_id"] == 0 and id in crate.paths
        }
        self.exports = {
            export: key
            for name, crate in self.crates.items()
            for export, key in self.walk(name, crate.key(crate.root["id"]), ())
        }

    def walk(self, path: str, key: Key, parents: tuple[Key, ...]) -> Iterator[tuple[tuple[str, str], Key]]:
        """Yields the path and namespace of an item and of everything public below it."""
        key = self.resolve(key)
        yield (path, "value" if key[0] in ("function", "constant", "static") else "type"), key
        if key[0] == "module" and key in self.items and key not in parents:
            for name, child in self.children(key):
                yield from self.walk(f"{path}::{name}", child, (*parents, key))

    def children(self, key: Key) -> Iterator[tuple[str, Key]]:
        crate, item = self.items[key]
        if key[0] == "enum":
            yield from ((crate.item(id)["name"], crate.key(id)) for id in item["inner"]["enum"]["variants"])
            return
        for child in map(crate.item, item["inner"]["module"]["items"]):
            kind, inner = tagged(child["inner"])
            if child["visibility"] != "public" or kind == "impl":
                continue
            if kind != "use":
                yield child["name"], crate.key(child["id"])
            elif not inner["is_glob"]:
                yield inner["name"], crate.key(inner["id"])
            elif crate.key(inner["id"]) in self.items:
                yield from self.children(crate.key(inner["id"]))

    def resolve(self, key: Key) -> Key:
        """Follows an alias that only renames a type."""
        if key[0] == "type_alias" and key in self.items:
            crate, item = self.items[key]
            kind, target = tagged(item["inner"]["type_alias"]["type"])
            if kind == "resolved_path" and not target["args"]:
                return self.resolve(crate.key(target["id"]))
        return key


class Printer:
    """Formats the signatures of one crate, independently of imports, aliases and the names of parameters."""

    def __init__(self, version: Version, names: dict[Key, str], crate: Crate) -> None:
        self.version, self.names, self.crate = version, names, crate

    def name(self, key: Key) -> str:
        if key[1] in self.version.crates:
            return self.names.get(key, UNNAMEABLE + key[-1])
        # A dependency may move an item between its private modules.
        return "::".join(key[1:] if key[1] in ("core", "alloc", "std") else (key[1], key[-1]))

    def path(self, path: Json, scope: Scope) -> str:
        key = self.crate.key(path["id"])
        kind, args = tagged(path["args"] or {"angle_bracketed": {"args": [], "constraints": []}})
        if kind == "parenthesized":
            return f"{self.name(key)}({self.all(args['inputs'], scope)}) -> {self.text(args['output'], scope)}"
        parts = [self.text(arg, scope) for arg in args["args"]]
        if key[0] == "type_alias" and key in self.version.items:
            crate, item = self.version.items[key]
            alias, printer = item["inner"]["type_alias"], Printer(self.version, self.names, crate)
            params = alias["generics"]["params"]
            bound = {param["name"]: printer.text(tagged(param["kind"])[1].get("default"), {}) for param in params}
            return printer.text(alias["type"], bound | dict(zip(bound, parts, strict=False)))
        parts += [f"{each['name']} = {self.text(each['binding'], scope)}" for each in args["constraints"]]
        parts = [part for part in parts if part != "'_"]
        return self.name(key) + (f"<{', '.join(parts)}>" if parts else "")

    def all(self, values: Json, scope: Scope) -> str:
        return ", ".join(self.text(value, scope) for value in values)

    def bounds(self, bounds: Json, scope: Scope) -> str:
        return " + ".join(sorted(self.text(bound, scope) for bound in bounds))

    def text(self, value: Json, scope: Scope) -> str:
        """Formats a type, a generic argument or a bound."""
        match tagged(value or {"tuple": []}):
            case ("generic" | "primitive" | "lifetime" | "outlives" | "param", name):
                return scope.get(name, str(name))
            case "resolved_path", path:
                return self.path(path, scope)
            case ("type" | "equality", inner):
                return self.text(inner, scope)
            case ("const" | "constant", constant):
                return scope.get(constant["expr"], str(constant["expr"]))
            case "borrowed_ref", ref:
                lifetime = f"{scope.get(ref['lifetime'], ref['lifetime'])} " if ref["lifetime"] else ""
                return f"&{lifetime}{'mut ' * ref['is_mutable']}{self.text(ref['type'], scope)}"
            case "raw_pointer", pointer:
                return f"*{'mut' if pointer['is_mutable'] else 'const'} {self.text(pointer['type'], scope)}"
            case "tuple", types:
                return f"({self.all(types, scope)}{',' * (len(types) == 1)})"
            case "slice", element:
                return f"[{self.text(element, scope)}]"
            case "array", array:
                return f"[{self.text(array['type'], scope)}; {scope.get(array['len'], array['len'])}]"
            case "function_pointer", pointer:
                return self.function(pointer, scope)
            case ("impl_trait" | "constraint", bounds):
                return f"impl {self.bounds(bounds, scope)}"
            case "dyn_trait", dyn:
                traits = sorted(self.path(each["trait"], scope) for each in dyn["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, scope.get(dyn["lifetime"], dyn["lifetime"])]))
            case "qualified_path", path:
                return f"{self.text(path['self_type'], scope)}::{path['name']}"
            case "trait_bound", bound:
                return ("?" if bound["modifier"] == "maybe" else "") + self.path(bound["trait"], scope)
            case "use", captures:
                return f"use<{self.all(captures, scope)}>"
            case "infer", _:
                return "_"
        raise NotImplementedError(value)

    def generics(self, generics: Json, outer: Scope) -> tuple[str, Scope]:
        """Returns the parameters with their bounds, and a scope that numbers them."""
        params = [param for param in generics["params"] if not tagged(param["kind"])[1].get("is_synthetic")]
        scope = dict(outer)
        for param in params:
            scope[param["name"]] = ("'l" if "lifetime" in param["kind"] else "T") + str(len(scope))
        declared, rules = [], []
        for param in params:
            name, (kind, inner) = scope[param["name"]], tagged(param["kind"])
            default = f" = {self.text(inner['default'], scope)}" if kind == "type" and inner["default"] else ""
            declared.append(name + (f": {self.text(inner['type'], scope)}" if kind == "const" else default))
            rules += [f"{name}: {self.text(bound, scope)}" for bound in inner.get("bounds", [])]
            rules += [f"{name}: {scope.get(other, other)}" for other in inner.get("outlives", [])]
        for kind, rule in map(tagged, generics["where_predicates"]):
            if kind == "bound_predicate":
                rules += [f"{self.text(rule['type'], scope)}: {self.text(bound, scope)}" for bound in rule["bounds"]]
        text = ", ".join(declared) + (" where " + ", ".join(sorted(rules))) * bool(rules)
        return f"<{text}>" * bool(text), scope

    def function(self, function: Json, scope: Scope, generics: str = "") -> str:
        header, sig = function["header"], function["sig"]
        qualifiers = "async " * header["is_async"] + "unsafe " * header["is_unsafe"]
        inputs = self.all((type for _, type in sig["inputs"]), scope)
        return f"{qualifiers}fn{generics}({inputs}) -> {self.text(sig['output'], scope)}"

    def signatures(self, path: str, item: Json, outer: Scope) -> Iterator[tuple[str, str]]:
        """Yields the signatures of an item and of its public fields, variants or trait items."""
        kind, inner = tagged(item["inner"])
        has_generics = isinstance(inner, dict) and "generics" in inner
        generics, scope = self.generics(inner["generics"], outer) if has_generics else ("", outer)
        members: list[int] = []
        if kind == "function":
            yield f"{path}()", self.function(inner, scope, generics)
        elif kind == "struct_field":
            yield path, self.text(inner, scope)
        elif kind in ("constant", "static", "assoc_const", "assoc_type", "type_alias"):
            yield path, generics + self.text(inner["type"], scope)
        elif kind in ("struct", "variant"):
            shape, fields = tagged(inner["kind"])
            members = fields if shape == "tuple" else fields["fields"] if fields else []
            yield path, kind + generics
        elif kind == "enum":
            members = inner["variants"]
            yield path, kind + generics
        elif kind == "trait":
            members = inner["items"]
            yield path, f"trait{generics}: {self.bounds(inner['bounds'], scope)}"
        for member in map(self.crate.item, members):
            if member["visibility"] == "public" or kind != "struct":
                yield from self.signatures(f"{path}::{member['name']}", member, scope)

    def impl(self, impl: Json) -> Iterator[tuple[str, str]]:
        """Yields the public items of an inherent impl, or a trait impl with its associated types."""
        trait = impl["trait"]
        if impl["blanket_impl"] or impl["is_negative"] or trait and self.crate.key(trait["id"])[-1] in IGNORED_TRAITS:
            return
        generics, scope = self.generics(impl["generics"], {})
        owner = scope["Self"] = self.text(impl["for"], scope)
        if trait:
            owner = f"<{owner} as {self.path(trait, scope)}>"
        if UNNAMEABLE in owner:
            return
        if trait:
            yield owner, "" if impl["is_synthetic"] else generics
        for item in map(self.crate.item, impl["items"]):
            if "assoc_type" in item["inner"] if trait else item["visibility"] == "public":
                for path, signature in self.signatures(f"{owner}::{item['name']}", item, scope):
                    yield path, f"{generics} {signature}".strip()

    def generic_impl(self, impl: Json) -> Iterator[tuple[Family | None, str]]:
        """Yields a trait impl with its family, which is `None` for a comparison of another crate's type."""
        trait, owner = impl["trait"], impl["for"]
        if not trait or impl["blanket_impl"] or impl["is_synthetic"]:
            return
        _, scope = self.generics(impl["generics"], {})
        scope["Self"] = self.text(owner, scope)
        text, trait_key = f"<{scope['Self']} as {self.path(trait, scope)}>", self.crate.key(trait["id"])
        # Rustdoc omits a default argument, as in `PartialEq<Self>`.
        is_generic = trait["args"] or trait_key[-1] in COMPARISONS or trait_key[1:4] in OPERATORS
        if not is_generic or UNNAMEABLE in self.name(trait_key):
            return
        while "borrowed_ref" in owner:
            owner = owner["borrowed_ref"]["type"]
        key = self.version.resolve(self.crate.key(owner["resolved_path"]["id"])) if "resolved_path" in owner else None
        if key and key[1] in self.version.crates:
            if key in self.names:
                yield (self.names[key], self.name(trait_key)), text
        elif trait_key[-1] in COMPARISONS:
            yield None, text


def type_names(version: Version, shared: list[tuple[str, str]]) -> dict[Key, str]:
    """Names each item after the first of the `shared` paths that reaches it."""
    return {version.exports[export]: export[0] for export in reversed(shared)}


def impls(version: Version, names: dict[Key, str]) -> Iterator[tuple[Printer, Json]]:
    for crate in version.crates.values():
        printer = Printer(version, names, crate)
        for item in crate.index.values():
            if item["crate_id"] == 0 and "impl" in item["inner"]:
                yield printer, item["inner"]["impl"]


def generic_impls(version: Version, shared: list[tuple[str, str]]) -> set[tuple[Family | None, str]]:
    """Returns the implementations of generic traits for the types that are reachable through the `shared` paths."""
    found = impls(version, type_names(version, shared))
    return {each for printer, impl in found for each in printer.generic_impl(impl)}


def signatures(version: Version, shared: list[tuple[str, str]]) -> dict[str, str]:
    """Returns the signature of each item that is reachable through the `shared` paths."""
    names = type_names(version, shared)
    found = {}
    for export in shared:
        key = version.exports[export]
        if key[0] != "module":
            # A second path must keep naming the same item as the first.
            found[" ".join(export[::-1])] = names[key] if key[1] in version.crates else f"{key[1]}::{key[-1]}"
    for key, path in names.items():
        if key in version.items:
            crate, item = version.items[key]
            found.update(Printer(version, names, crate).signatures(path, item, {}))
    for printer, impl in impls(version, names):
        found.update(printer.impl(impl))
    return found


def differences(released: Version, current: Version) -> Iterator[str]:
    gone = {path for path, _ in released.exports.keys() - current.exports.keys()}
    yield from (f"{path} was removed" for path in sorted(gone) if path.rpartition("::")[0] not in gone)
    # Prefer the shortest path in the crate that defined the item.
    shared = sorted(
        released.exports.keys() & current.exports.keys(),
        key=lambda export: (export[0].split("::")[0] != released.exports[export][1], len(export[0]), export),
    )
    now = signatures(current, shared)
    for path, then in sorted(signatures(released, shared).items()):
        if path not in now:
            yield f"{path} was removed"
        elif now[path] != then:
            yield f"{path} changed\n    from {then}\n    to   {now[path]}"
    before = generic_impls(released, shared)
    families = {None, *(family for family, _ in before)}
    families |= {(path, trait) for path, _ in shared for trait in REFLEXIVE}
    added = sorted(text for family, text in generic_impls(current, shared) - before if family in families)
    yield from (f"{text} is another implementation of its trait, which can break type inference" for text in added)


def main(released_dir: str, current_dir: str) -> int:
    gc.disable()  # The documents contain millions of objects and no cycles.
    released, current = Version(Path(released_dir)), Version(Path(current_dir))
    if not released.crates:
        sys.exit(f"{released_dir} contains no rustdoc JSON")
    found = list(differences(released, current))
    for difference in found:
        print(difference)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
