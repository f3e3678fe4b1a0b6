"""Writes the public Rust API of a release as a program, with one check on each line.

    rust_api.py SOURCE [EARLIER...] > api.rs   reads the source tree of the release
    rust_api.py --prune api.rs                 removes the lines that cargo's JSON on stdin reports

The program names each public path, calls each function with its declared types, reads each field,
matches each enum in full, and implements each trait. Items that a macro defines are not seen.
Items with `#[doc(hidden)]`, and those in `NO_API`, are left out. So are the checks in EARLIER, the
files `api.rs` of earlier releases.
"""

from __future__ import annotations

import json
import re
import sys
import tomllib
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))
TYPES = {"mod_item", "struct_item", "enum_item", "trait_item", "type_item"}
VALUES = {"function_item", "const_item", "static_item"}
NAMES = {"type_identifier", "scoped_type_identifier", "identifier", "scoped_identifier"}
STANDARD = {"Debug": "std::fmt::Debug", "Hash": "std::hash::Hash", "Error": "std::error::Error"}
# A release may add settings, so a program must end these structs with `..Default::default()`.
GROWING = ("quire_config::", "quire::node::config::", "quire::node::Config")
# These say that they are no API for other programs. What another crate exports of them is one.
NO_API = {"quire_admin", "quire_cli", "quire_output", "quire_events::http"}


@dataclass(eq=False)
class Item:
    """A definition. A module also has the names of its scope."""

    node: Node
    parent: Item | None
    attributes: str = ""
    path: str = ""
    names: dict[tuple[bool, str], Item] = field(default_factory=dict)
    uses: list[tuple[str, list[str], bool]] = field(default_factory=list)
    impls: list[Item] = field(default_factory=list)

    def is_module(self) -> bool:
        return self.node.type in ("mod_item", "source_file")


def text(node: Node | None) -> str:
    return node.text.decode() if node and node.text else ""


def part(node: Node, name: str) -> Node | None:
    return node.child_by_field_name(name)


def is_public(node: Node) -> bool:
    return any(it.type == "visibility_modifier" and text(it) == "pub" for it in node.children)


def members(body: Node | None) -> Iterator[tuple[Node, str]]:
    """Yields the nodes of a block with their attributes, without the nodes for tests."""
    attributes = ""
    for node in body.named_children if body else []:
        if node.type == "attribute_item":
            attributes += text(node)
        elif not node.type.endswith("comment"):
            if not re.search(r"cfg\((all\()?(test|doctest|not)\b|doc\(hidden", attributes):
                yield node, attributes
            attributes = ""


def imports(node: Node | None, prefix: list[str]) -> Iterator[tuple[str, list[str]]]:
    if node is None:
        return
    if node.type == "use_list":
        for child, _ in members(node):
            yield from imports(child, prefix)
    elif node.type == "scoped_use_list":
        yield from imports(part(node, "list"), prefix + text(part(node, "path")).split("::"))
    else:
        name, _, alias = text(node).partition(" as ")
        path = prefix + ([] if name == "self" else name.split("::"))
        yield alias or path[-1], path


class Release:
    def __init__(self, source: Path) -> None:
        self.crates: dict[str, Item] = {}
        self.impls: list[Item] = []
        self.macros: list[str] = []
        for manifest in [*sorted(source.glob("crates/*/Cargo.toml")), source / "Cargo.toml"]:
            package = tomllib.loads(manifest.read_text())
            name = package.get("lib", {}).get("name", package["package"]["name"]).replace("-", "_")
            if package["package"].get("publish", True):
                src = manifest.parent / "src"
                root = Item(PARSER.parse((src / "lib.rs").read_bytes()).root_node, None, path=name)
                self.crates[name] = root
                self.read(root, root.node, src, name)
        for block in self.impls:
            name = text(part(block.node, "type")).split("<")[0]
            owner = self.find(block.parent, name.split("::"), True)
            if isinstance(owner, Item):
                owner.impls.append(block)

    def read(self, module: Item, body: Node | None, folder: Path, crate: str) -> None:
        for node, attributes in members(body):
            item, name = Item(node, module, attributes), text(part(node, "name"))
            if node.type in TYPES | VALUES:
                module.names[node.type in TYPES, name] = item
            if node.type == "mod_item":
                inner = part(node, "body")
                for file in (folder / f"{name}.rs", folder / name / "mod.rs"):
                    if inner is None and file.exists():
                        inner = PARSER.parse(file.read_bytes()).root_node
                self.read(item, inner, folder / name, crate)
            elif node.type == "use_declaration":
                for alias, path in imports(part(node, "argument"), []):
                    module.uses.append((alias, path, is_public(node)))
            elif node.type == "impl_item":
                self.impls.append(item)
            elif node.type == "macro_definition" and "macro_export" in attributes:
                self.macros.append(f"{crate}::{name}")

    def find(
        self, module: Item | None, path: list[str], is_type: bool, depth: int = 0
    ) -> Item | str | None:
        """Returns the item at `path`, or the full path of an item of another project."""
        if module is None or not path or depth > 12:
            return module if not path else None
        first, rest = path[0], path[1:]
        found: Item | str | None = module.names.get((is_type or bool(rest), first))
        if first == "crate":
            while module.parent:
                module = module.parent
        if first in ("crate", "self", "super"):
            found = module.parent if first == "super" else module
        for alias, used, _ in module.uses:
            # `use anyhow::anyhow` names a macro, and does not hide the crate.
            is_crate = used == [first] or bool(rest) and used[0] == first
            if found is None and alias == first and not is_crate:
                found = self.find(module, used, is_type or bool(rest), depth + 1)
        found = found or self.crates.get(first)
        for alias, used, _ in module.uses:
            if found is None and alias == "*" and used[0] != first:
                among = self.find(module, [*used[:-1], first], is_type or bool(rest), depth + 1)
                found = among if isinstance(among, Item) else None
        if found is None:
            return "::".join(path).replace("futures_util", "futures") if rest else None
        if isinstance(found, str):
            return "::".join([found, *rest])
        if rest and not found.is_module():
            return "::".join([found.path, *rest])
        return self.find(found, rest, is_type, depth + 1)

    def public_names(self, module: Item) -> Iterator[tuple[str, Item | None]]:
        """Yields what a module defines or exports. An item of another project is `None`."""
        for (_, name), item in module.names.items():
            if is_public(item.node):
                yield name, item
        for alias, path, public in module.uses:
            if public and alias == "*":
                source = self.find(module, path[:-1], True)
                if isinstance(source, Item) and source.is_module():
                    yield from self.public_names(source)
            elif public:
                found = [self.find(module, path, is_type) for is_type in (True, False)]
                # A private module may have the name of the function that it exports.
                items = (it for it in found if isinstance(it, Item))
                yield alias, next((it for it in items if not it.parent or is_public(it.node)), None)

    def exports(self) -> Iterator[tuple[str, Item | None]]:
        """Yields each public path. An item comes with its first path only."""
        queue = deque(root for name, root in self.crates.items() if name not in NO_API)
        while queue:
            module = queue.popleft()
            for name, item in self.public_names(module):
                if f"{module.path}::{name}" in NO_API:
                    continue
                if item and not item.path:
                    item.path = f"{module.path}::{name}"
                    queue.extend([item] if item.is_module() else [])
                    yield item.path, item
                else:
                    yield f"{module.path}::{name}", None

    def spell(self, node: Node | None, at: Item, own: str = "Self") -> str:
        """Returns the source of a type with full paths. `own` replaces `Self`."""
        if node is None or node.type.endswith("comment"):
            return ""
        if node.type in NAMES:
            path = text(node).split("::")
            if path[0] == "Self":
                return "::".join([own, *path[1:]])
            found = self.find(at.parent, path, node.type != "identifier")
            if isinstance(found, Item) and not found.path and found.node.type == "type_item":
                return self.spell(part(found.node, "type"), found)
            return (found.path or "PRIVATE") if isinstance(found, Item) else found or text(node)
        if not node.children or node.type == "lifetime":
            return text(node)
        parts = [self.spell(child, at, own) for child in node.children]
        if node.type == "type_binding":
            parts[0] = text(node.children[0])
        return re.sub(r" (?=[<>,)\]])|(?<=[<(&\[]) ", "", " ".join(parts))

    def generics(self, *items: Item, own: str = "Self") -> tuple[list[str], list[str], list[str]]:
        """Returns the parameters of `items`: their declarations, names and `where` bounds."""
        declared, names, bounds = [], [], []
        for item in items:
            for node, _ in members(part(item.node, "type_parameters")):
                name = text(part(node, "name"))
                spelled = name + self.spell(part(node, "bounds"), item, own)
                declared.append(text(node) if node.type == "const_parameter" else spelled)
                names.append(name)
            for clause in (it for it in item.node.children if it.type == "where_clause"):
                bounds += [self.spell(node, item, own) for node, _ in members(clause)]
        return declared, names, bounds

    def call(self, function: Item, callee: str, own: str = "", *outer: Item, more: str = "") -> str:
        """Returns a function with the signature of `function`, which calls it."""
        declared, _, bounds = self.generics(*outer, function, own=own)
        declared += [more] if more else []
        result = self.spell(part(function.node, "return_type"), function, own)
        types = []
        for node, _ in members(part(function.node, "parameters")):
            if node.type != "self_parameter":
                types.append(self.spell(part(node, "type"), function, own))
            else:
                types.append(text(node).removeprefix("mut ").replace("self", own))
            if re.match(r"&(mut )?self|self: &", text(node)):
                declared.append("'s")
                types[0] = "&'s " + types[0][1:]
                result = re.sub(r"&(?!')|'_", lambda it: "&'s " if it[0] == "&" else "'s", result)
        names = [it for it in self.generics(function)[1] if not it.startswith("'")]
        waits = any("async" in text(it) for it in function.node.children[:2] if it.is_named)
        listed = ", ".join(f"a{at}: {kind}" for at, kind in enumerate(types))
        passed = ", ".join(f"a{at}" for at in range(len(types)))
        body = f"{callee}{'::' + angled(names) if names else ''}({passed}){'.await' * waits}"
        result = f" -> {result}" if result else ""
        return f"{'async ' * waits}fn ${angled(declared)}({listed}){result}{where(bounds)} {{ {body} }}"

    def fields(self, body: Node | None, item: Item, own: str) -> list[tuple[str, str, bool]]:
        found, public = [], False
        for node, _ in members(body):
            if node.type == "visibility_modifier":
                public = text(node) == "pub"
            elif node.type == "field_declaration":
                kind = self.spell(part(node, "type"), item, own)
                found.append((text(part(node, "name")), kind, is_public(node)))
            else:
                found.append((str(len(found)), self.spell(node, item, own), public))
                public = False
        return found

    def checks(self, item: Item) -> Iterator[str]:
        node, path = item.node, item.path
        declared, names, bounds = self.generics(item)
        own, body = path + angled(names), part(node, "body")
        head = f"fn ${angled(declared)}(it: {own}){where(bounds)}"
        closed = "non_exhaustive" not in item.attributes
        if node.type == "function_item":
            yield self.call(item, path)
        elif node.type in ("const_item", "static_item"):
            yield f"fn $() {{ let _: &{self.spell(part(node, 'type'), item)} = &{path}; }}"
        elif node.type == "type_item":
            yield f"{head} {{ let _: {self.spell(part(node, 'type'), item)} = it; }}"
        elif node.type == "struct_item":
            fields = self.fields(body, item, own)
            for name, kind, _ in (it for it in fields if it[2]):
                yield f"{head} {{ let _: &{kind} = &it.{name}; }}"
            if closed and fields and all(it[2] for it in fields) and not path.startswith(GROWING):
                yield f"{head} {{ let {path} {{ {', '.join(f'{it[0]}: _' for it in fields)} }} = it; }}"
        elif node.type == "enum_item":
            variants = [(text(part(it, "name")), part(it, "body")) for it, _ in members(body)]
            for name, inner in variants:
                fields = self.fields(inner, item, own)
                listed = ", ".join(f"a{at}: {it[1]}" for at, it in enumerate(fields))
                passed = ", ".join(f"{it[0]}: a{at}" for at, it in enumerate(fields))
                start = f"fn ${angled(declared)}({listed}){where(bounds)}"
                yield f"{start} {{ let _: {own} = {path}::{name} {{ {passed} }}; }}"
            if closed and variants:
                arms = " | ".join(f"E::{name} {{ .. }}" for name, _ in variants)
                yield f"{head} {{ use {path} as E; match it {{ {arms} => {{}} }} }}"
        elif node.type == "trait_item":
            yield from self.trait_checks(item, own)
        if node.type in ("struct_item", "enum_item"):
            yield from self.impl_checks(item, is_generic=bool(names))

    def trait_checks(self, item: Item, own: str) -> Iterator[str]:
        required = []
        for node, _ in members(part(item.node, "body")):
            method, name = Item(node, item.parent), text(part(node, "name"))
            if node.type.startswith("function"):
                yield self.call(method, f"<X as {own}>::{name}", "X", item, more=f"X: {own}")
            if node.type != "function_item":
                kind = node.type.startswith("function")
                spelled = self.spell(node, method).removesuffix(";")
                spelled = re.sub(r"\b(fn|type|const) [\w:]+", rf"\1 {name}", spelled, count=1)
                required.append(spelled + " { panic!() }" if kind else "")
        declared, _, bounds = self.generics(item)
        bounds.append("Self" + (self.spell(part(item.node, "bounds"), item) or ": Sized"))
        if all(required):
            macro = "#[quire_events::async_trait] " * ("async_trait" in item.attributes)
            start = f"struct $<X>(X); {macro}impl{angled([*declared, 'X'])} {own} for $<X>"
            yield f"{start}{where(bounds)} {{ {' '.join(required)} }}"

    def impl_checks(self, item: Item, is_generic: bool) -> Iterator[str]:
        traits = []
        for name in re.findall(
            r"[\w:]+", " ".join(re.findall(r"derive\((.*?)\)", item.attributes))
        ):
            name = name.split("::")[-1]
            serde = {"Serialize": "serde::Serialize", "Deserialize": "serde::de::DeserializeOwned"}
            traits.append((STANDARD | serde).get(name, name))
        for block in item.impls:
            own = self.spell(part(block.node, "type"), block)
            if part(block.node, "trait") and not part(block.node, "type_parameters"):
                implemented = self.spell(part(block.node, "trait"), block, own)
                bound = re.sub(r"&(?!')", "&'_ ", f"{own}: {implemented}").replace("'_", "'static")
                yield f"fn $() where {bound} {{}}"
            for node, _ in members(part(block.node, "body")):
                method, name = Item(node, block.parent), text(part(node, "name"))
                if is_public(node) and node.type == "function_item":
                    named = own.replace("'_", "'o")
                    more = "'o" if named != own else ""
                    yield self.call(method, f"<{named}>::{name}", named, block, more=more)
                elif is_public(node):
                    kind = self.spell(part(node, "type"), method, own)
                    yield f"fn $() {{ let _: {kind} = <{own}>::{name}; }}"
        if not is_generic:
            for listed in filter(None, [traits, ["Send + Sync"]]):
                yield f"fn $() where {item.path}: {' + '.join(listed)} {{}}"


def angled(names: list[str]) -> str:
    return f"<{', '.join(sorted(names, key=lambda it: it[0] != chr(39)))}>" if names else ""


def where(bounds: list[str]) -> str:
    return f" where {', '.join(bounds)}" if bounds else ""


def without_number(check: str) -> str:
    """Puts `$` back for the name of a check. That name may also be a type in it, such as `f64`."""
    return re.sub(r"\b(fn|struct|for) f\d+\b", r"\1 $", check)


def write(source: Path, earlier: list[Path]) -> None:
    release = Release(source)
    exports = list(release.exports())
    lines = [f"use {path} as _;" for path in release.macros if path.split("::")[0] not in NO_API]
    for path, item in exports:
        lines += [f"use {path} as _;", *(release.checks(item) if item else [])]

    known = {without_number(line) for file in earlier for line in file.read_text().splitlines()}
    new = [line for line in dict.fromkeys(lines) if "PRIVATE" not in line and line not in known]
    # A struct named `f32` or `f64` would hide that type.
    for number, line in enumerate(new, 1000):
        print(line.replace("$", f"f{number}"))


def prune(file: Path) -> None:
    """Removes checks that the release itself fails, such as `Send` of a type that is not."""
    wrong = set()
    for line in sys.stdin:
        message = json.loads(line).get("message")
        if isinstance(message, dict) and message["level"] == "error":
            spans = [it for it in message["spans"] if Path(it["file_name"]).resolve() == file]
            wrong |= {it["line_start"] for it in spans if it["is_primary"]}
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for at, line in enumerate(lines, 1) if at not in wrong))
    print(f"removed {len(wrong)} of {len(lines)} lines")


if __name__ == "__main__":
    if sys.argv[1] == "--prune":
        prune(Path(sys.argv[2]).resolve())
    else:
        write(Path(sys.argv[1]), [Path(file) for file in sys.argv[2:]])
