"""Runs the API check on two versions of a small workspace."""

import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from check import Difference, compare, read, without_listed, write
from items import Library
from listing import Fact, Listing, list_api
from rustdoc import Workspace

# Each row has an item before and after a change, and the differences that the check must report.
CASES = [
    ("pub fn gone() {}", "", ["break gone"]),
    ("pub fn typed(_: u8) {}", "pub fn typed(_: u16) {}", ["break typed"]),
    ("pub const fn early() {}", "pub fn early() {}", ["break early"]),
    ("pub fn bound<T>(_: T) {}", "pub fn bound<T: Send>(_: T) {}", ["break bound"]),
    ("#[derive(Clone)] pub struct Cloned;", "pub struct Cloned;", ["break Cloned"]),
    ("pub struct Sent(u8);", "pub struct Sent(std::rc::Rc<u8>);", ["break Sent"]),
    ("pub enum Closed { A }", "pub enum Closed { A, #[doc(hidden)] B }", ["break Closed::B"]),
    ("pub enum Wide { A { x: u8 } }", "pub enum Wide { A { x: u8, y: u8 } }", ["break Wide::A.y"]),
    ("pub struct Open { pub x: u8 }", "pub struct Open { pub x: u8, pub y: u8 }", ["break Open.y"]),
    ("pub struct Shut { pub x: u8 }", "pub struct Shut { pub x: u8, y: u8 }", ["break Shut"]),
    ("pub enum Marked { A }", "#[non_exhaustive] pub enum Marked { A }", ["break Marked"]),
    ("pub trait Needs {}", "pub trait Needs { fn f(&self); }", ["break Needs::f"]),
    ("pub trait Gave { fn f(&self) {} }", "pub trait Gave { fn f(&self); }", ["break Gave::f"]),
    ("message!(Fetch, u8);", "message!(Fetch, u16);", ["break Fetch.id"]),
    ("pub struct Pair(pub u8);", "pub struct P(pub u8); pub type Pair = P;", ["break Pair", "new P"]),
    (
        "mod m { pub struct Leaked { pub x: u8 } } pub fn leak(_: m::Leaked) {}",
        "mod m { pub struct Leaked { pub x: i8 } } pub fn leak(_: m::Leaked) {}",
        ["break (inner)::Leaked.x"],
    ),
    (
        "mod n { pub enum Unnamed { A } } pub fn unnamed(_: n::Unnamed) {}",
        "mod n { pub enum Unnamed { A, B } } pub fn unnamed(_: n::Unnamed) {}",
        [],
    ),
    ("", "pub mod fresh { pub struct S { pub x: u8 } }", ["new fresh"]),
    ("pub struct Shown;", "#[derive(Debug)] pub struct Shown;", ["new Shown"]),
    ("#[non_exhaustive] pub enum Grows { A }", "#[non_exhaustive] pub enum Grows { A, B }", ["new Grows::B"]),
    ("pub struct Part { x: u8 }", "pub struct Part { x: u8, pub y: u8 }", ["new Part.y"]),
    ("pub trait Gives {}", "pub trait Gives { fn f(&self) {} }", ["new Gives::f"]),
    ("", "#[doc(hidden)] pub mod internal { pub struct S; impl S { pub fn f() {} } }", []),
    ("pub struct Has;", "pub struct Has; impl Has { #[doc(hidden)] pub fn f() {} fn g() {} }", []),
    ("pub fn spelled<T: Send>(a: Vec<T>) {}", "type L<X> = Vec<X>; pub fn spelled<T>(b: L<T>) where T: Send {}", []),
    ("pub struct Moved;", "mod moved { pub struct Moved; } pub use moved::*;", []),
    (
        "pub struct Old { pub x: u8 } impl Old { pub fn new() -> Old { todo!() } }",
        "pub struct New { pub x: u8 } impl New { pub fn new() -> Self { todo!() } } pub type Old = New;",
        ["new New"],
    ),
]
MACRO = "#![allow(unused)] macro_rules! message { ($name:ident, $id:ty) => { pub struct $name { pub id: $id } } }"
MANIFEST = '[package]\nname = "{name}"\nedition = "2024"\n[lib]\npath = "lib.rs"\n'
WORKSPACE = '[dependencies]\ninner.path = "inner"\n[workspace]\ndefault-members = [".", "inner"]\n'


def api(items: list[str], released: set[Fact]) -> Listing:
    """Lists a crate that re-exports another one, which has these items."""
    with tempfile.TemporaryDirectory() as name, mock.patch.dict(os.environ, CARGO_TARGET_DIR=f"{name}/target"):
        root = Path(name)
        (root / "inner").mkdir()
        (root / "Cargo.toml").write_text(MANIFEST.format(name="outer") + WORKSPACE)
        (root / "lib.rs").write_text("pub use inner::*;")
        (root / "inner/Cargo.toml").write_text(MANIFEST.format(name="inner"))
        (root / "inner/lib.rs").write_text("\n".join([MACRO, *items]))
        return list_api(Library(Workspace.build(root, "dev")), "outer", released)


class CheckTest(unittest.TestCase):
    maxDiff = None

    def test_reports_exactly_the_breaks_and_additions(self) -> None:
        with tempfile.NamedTemporaryFile() as file:
            write(Path(file.name), api([before for before, _, _ in CASES], set()))
            released = read(Path(file.name))
        differences = compare(released, api([after for _, after, _ in CASES], released))
        expected = sorted(difference for _, _, listed in CASES for difference in listed)
        self.assertEqual([f"{difference.kind} {difference.path}" for difference in differences], expected)

    def test_a_listed_addition_excuses_no_break_and_must_exist(self) -> None:
        differences = [Difference("new", "a", ""), Difference("break", "b", "")]
        left = without_listed(differences, "# A comment.\nnew a  # Why.\nnew b\n")
        self.assertEqual([(each.kind, each.path) for each in left], [("break", "b"), ("stale", "b")])
