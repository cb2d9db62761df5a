//! The table of promises: each promise of the manual is one function, which runs in every layout.
//!
//! A row is a function in a part of this module, and its comment names its page. That part lists
//! its rows in [`promises!`], which makes a test of each row and column. A new row or column
//! therefore runs everywhere, unless an [`Excuse`] stands in the cell.

/// Makes a test of each row in each layout, as in
/// `promises! { a_row, another_row except { alone: NoMeaning("it has no peer") } }`.
macro_rules! promises {
    ($($rows:tt)*) => {
        table! {
            {
                alone: "the stage `layouts` plays it" => &layouts::Alone,
                relay: "the stage `layouts` plays it" => &layouts::RELAY,
                mesh: "the stage `layouts` plays it" => &layouts::Mesh,
                backbone: "the stage `layouts` plays it" => &layouts::Backbone,
                relay_on_tokio as relay: "the stage `hosts` plays it" => &layouts::ON_TOKIO,
                relay_on_mio as relay: "the stage `hosts` plays it" => &layouts::ON_MIO,
                relay_on_endpoint as relay: "the stage `hosts` plays it" => &layouts::ON_ENDPOINT,
            }
            $($rows)*
        }
    };
}

/// Takes columns, each with the reason why `cargo test` ignores it and with a [`Column`], and then
/// rows. A column `NEW as OLD` shares the excuses of `OLD`. An excuse for a column that does not
/// exist fails to compile.
macro_rules! table {
    ($columns:tt $($row:ident $(except { $($column:ident: $excuse:expr),+ $(,)? })?),+ $(,)?) => {
        $(table!(@row $row $columns [$($($column: $excuse),+)?]);)+
    };
    (
        @row $row:ident { $($name:ident $(as $like:ident)?: $why:literal => $value:expr,)+ }
        [$($column:ident: $excuse:expr),*]
    ) => {
        mod $row {
            #[allow(unused_imports, reason = "a row may need none")]
            use {super::*, $crate::stories::{layouts, promises::Excuse::*}};

            #[derive(PartialEq)]
            #[allow(non_camel_case_types, reason = "a column has the name of its test")]
            enum Name { $($name),+ }

            fn excuse(name: &Name) -> Option<$crate::stories::promises::Excuse> {
                let excuses: Vec<(Name, _)> = vec![$((Name::$column, $excuse)),*];
                excuses.into_iter().find(|it| it.0 == *name).map(|it| it.1)
            }

            $(
                #[test]
                #[ignore = $why]
                fn $name() {
                    match excuse(&Name::$name)$(.or_else(|| excuse(&Name::$like)))? {
                        Some(excuse) => excuse.check(),
                        None => $crate::stories::promises::Column::play($value, super::$row),
                    }
                }
            )+
        }
    };
}

mod clients;
mod jobs;
mod losses;
mod members;
mod realm;
mod restores;
mod room;
mod services;
mod stores;
mod values;
mod witness;
mod work;

use std::fs;
use std::path::Path;

use self::realm::Cell;
use super::Outcome;
use super::layouts::Layout;

/// What a column gives to each of its rows.
trait Column {
    type Row;

    /// Panics if the promise does not hold.
    fn play(self, row: Self::Row);
}

impl<L: Layout> Column for &'static L {
    type Row = fn(&mut Cell) -> Outcome;

    fn play(self, row: Self::Row) {
        Cell::play(self, row);
    }
}

/// Why a cell is not played.
enum Excuse {
    /// A page of `docs`, and its sentence which names a limit that no default can cure.
    Limit(&'static str, &'static str),
    /// Why the promise has no meaning in this column.
    NoMeaning(&'static str),
}

impl Excuse {
    fn check(&self) {
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        match self {
            Self::Limit(page, sentence) => {
                let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
                let text = words(&fs::read_to_string(docs.join(page)).unwrap());
                assert!(sentence.ends_with('.'), "quote a whole sentence");
                assert!(text.contains(&words(sentence)), "{page} lacks {sentence:?}");
                println!("excused by {page}: {sentence}");
            }
            Self::NoMeaning(why) => println!("excused: {why}"),
        }
    }
}
