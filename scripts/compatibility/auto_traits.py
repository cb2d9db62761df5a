"""Checks that no public type has lost an automatic trait, such as `Send` or `Unpin`.

A change to a private field can remove such a trait, and a release's own programs rarely notice.
`record` therefore reads the traits of every type from a release's rustdoc, once, with the bounds
that they need of generic parameters. Each recorded line becomes an assertion about the current
type, which compiles in a moment.
"""

import html
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from releases import (
    MIRROR,
    RELEASES,
    ROOT,
    TARGET,
    UNOPTIMISED,
    WORK,
    Metadata,
    Release,
    build,
    crates_of,
    current_crates,
    table,
    write_mirror,
    write_package,
)

RECORD = Path(__file__).with_suffix(".txt")
HEADER = "# `python3 scripts/compatibility record` has written these lines from the releases"
TRAITS = ["Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"]
# The crate whose documentation has the items of all released libraries.
DOCUMENTED = "released_items"
PAGES = WORK / "doc" / DOCUMENTED
IMPL = re.compile(
    r"impl(?P<generics><.*>)? (?P<traits>\w+(?: \+ \w+)*) for (?P<type>.*?)"
    r"(?: where (?P<bounds>.*))?"
)
PRELUDE = f"""
use std::panic::{{RefUnwindSafe, UnwindSafe}};
trait All: {" + ".join(TRAITS)} {{}}
impl<T: ?Sized + {" + ".join(TRAITS)}> All for T {{}}
"""


def write_assertions() -> None:
    """Adds a test to the mirror, which compiles only if the current types have all their traits."""
    versions, lines = read_record()
    if (latest := RELEASES[-1]).version not in versions:
        sys.exit(f"{RECORD.name} lacks {latest.version}: run python3 scripts/compatibility record")
    source = MIRROR / "auto_traits.rs"
    source.write_text(PRELUDE + "".join(map(assertion, lines)))
    name = "released-auto-traits"
    target = table("[test]", name=name, path=str(source))
    write_user_of_libraries(name, latest, current_crates(), target)


def assertion(line: str) -> str:
    """Returns a function that compiles only if the `impl` in this line holds."""
    impl = IMPL.fullmatch(line)
    if not impl:
        sys.exit(f"{RECORD.name} has an invalid line: {line}")
    # The argument gives the function the type's implied bounds, such as `T: 'a`.
    signature = f"fn check{impl['generics'] or ''}(_: &{impl['type']}) where {impl['bounds'] or ''}"
    body = f"fn has<T: ?Sized + {impl['traits']}>() {{}} has::<{impl['type']}>();"
    return f"const _: () = {{ {signature} {{ {body} }} }};\n"


def record(release: Release) -> None:
    """Adds the traits of a release to those of the earlier ones."""
    versions, lines = read_record()
    document(compile_libraries(release))
    found = [line for page in PAGES.glob("*/**/*.*.html") for line in impls_in(page)]
    if not found:
        sys.exit("the documentation shows no automatic trait: adapt auto_traits.py to this rustdoc")
    recorded = [it.version for it in RELEASES if it == release or it.version in versions]
    by_type = sorted({*lines, *found}, key=lambda line: (line.partition(" for ")[2], line))
    RECORD.write_text("\n".join([f"{HEADER} {' '.join(recorded)}", *by_type, ""]))


def read_record() -> tuple[list[str], list[str]]:
    """Returns the recorded versions and lines."""
    header, *lines = RECORD.read_text().splitlines()
    return header.removeprefix(HEADER).split(), lines


def compile_libraries(release: Release) -> dict[str, Path]:
    """Returns the compiled file of each of the release's libraries, by its name in Rust."""
    write_mirror([release])
    folders = {it["name"]: Path(it["manifest_path"]).parent for it in libraries_of(release)}
    source = MIRROR / "empty.rs"
    source.write_text("fn main() {}\n")
    target = table("[example]", name=DOCUMENTED, path=str(source))
    write_user_of_libraries(DOCUMENTED, release, folders, target)
    files = build(MIRROR, f"--example={DOCUMENTED}", UNOPTIMISED)
    return {name.replace("-", "_"): files[folder] for name, folder in folders.items()}


def document(libraries: dict[str, Path]) -> None:
    """Writes `PAGES`. `cargo doc` would first check all dependencies again."""
    source = WORK / f"{DOCUMENTED}.rs"
    source.write_text("".join(f"#[doc(inline)] pub use {name};\n" for name in libraries))
    shutil.rmtree(PAGES.parent, ignore_errors=True)
    flags = ["--edition=2024", "--cap-lints=allow", f"-Ldependency={TARGET}/debug/deps"]
    flags += [f"--extern={name}={file}" for name, file in libraries.items()]
    subprocess.run(["rustdoc", *flags, source, "-o", PAGES.parent], cwd=ROOT, check=True)


def write_user_of_libraries(
    name: str, release: Release, folders: dict[str, Path], target: str
) -> None:
    """Writes a package that uses the release's libraries, from these folders, with all features."""
    libraries = libraries_of(release)
    dependencies = [
        {"name": it["name"], "features": list(it["features"]), "path": folders[it["name"]]}
        for it in libraries
    ]
    write_package(name, libraries[0] | {"features": {}}, dependencies, [target])


def libraries_of(release: Release) -> list[Metadata]:
    """Returns the published libraries."""
    return [
        crate
        for crate in crates_of(release)
        if crate["publish"] is None and any(it["kind"] == ["lib"] for it in crate["targets"])
    ]


def impls_in(page: Path) -> Iterator[str]:
    """Yields the automatic traits on a type's page. Those with the same bounds share a line."""
    modules, (kind, name, _) = page.parent.relative_to(PAGES).parts, page.name.split(".")
    # The drivers export the whole core again.
    if kind not in ("struct", "enum") or "tidings" in modules[1:]:
        return
    text, path = page.read_text(), "::".join([*modules, name])
    declaration = re.search(r'(?s)<pre class="rust item-decl">(.*?)</pre>', text)
    if not declaration:
        return
    # An `impl` in rustdoc leaves out the bounds of the type's declaration, except for `?Sized`.
    clause = re.search(r'(?s)class="where">where(.*?)</(?:div|span)>', declaration[1])
    declared = re.sub(r"\w+: \?Sized(, |$)| \+ \?Sized", "", as_rust(clause[1])) if clause else ""
    traits: dict[tuple[str, str], list[str]] = defaultdict(list)
    for header in re.findall(r'(?s)<h3 class="code-header">(impl.*?)</h3>', text):
        impl = IMPL.fullmatch(as_rust(header))
        if impl and impl["traits"] in TRAITS:
            arguments = re.sub(r"^[\w:]+", "", impl["type"])
            bounds = ", ".join(filter(None, [declared.rstrip(", "), impl["bounds"]]))
            subject = path + arguments + (bounds and f" where {bounds}")
            traits[impl["generics"] or "", subject].append(impl["traits"])
    for (generics, subject), names in traits.items():
        joined = "All" if set(names) == set(TRAITS) else " + ".join(sorted(names))
        yield f"impl{generics} {joined} for {subject}"


def as_rust(markup: str) -> str:
    """Converts rustdoc's HTML to one line, in which each linked type and trait has its path."""
    link = r'<a class="(?:struct|enum|trait|type)"[^>]* title="\w+ ([\w:]+)">\w+</a>'
    markup = re.sub(link, lambda found: public_path(found[1]), markup)
    text = html.unescape(re.sub("<[^>]*>", "", markup.replace("<div", " <div")))
    return " ".join(text.split()).removesuffix(",")


def public_path(path: str) -> str:
    crate, *_, name = parts = path.split("::")
    if crate == DOCUMENTED:
        return path.removeprefix(f"{DOCUMENTED}::")
    if crate in ("core", "alloc", "std"):
        # Rustdoc names the private module that defines the item.
        return name if name in [*TRAITS, "Sized"] else f"std::{parts[1]}::{name}"
    return path
