//! A kept log or an outbox, of which one row is edited. The row gets a right checksum again, so
//! that the edit reaches its decoder. Checks that:
//!
//! - a log's reads stay in order, and a commit that it confirms can be read;
//! - an outbox is refused or finishes its run;
//! - without an edit, everything is read or sent.
//!
//! Input: the store, a table, a row, and an edit. Set `TMPDIR` to a folder in memory for speed.

#![no_main]

#[path = "stores/log.rs"]
mod log;
#[path = "stores/outbox.rs"]
mod outbox;

use std::path::Path;

use libfuzzer_sys::fuzz_target;
use tidings_fuzz::input::edit::Edit;

fuzz_target!(|data: &[u8]| {
    let &[store, table, row, high, low, removed, ref inserted @ ..] = data else {
        return;
    };
    let edit = Edit::new([high, low, removed], inserted);
    let (damage, folder) = (Damage { table, row, edit }, tempfile::tempdir().unwrap());
    let is_whole = match log::FILES.get(usize::from(store % 8)) {
        Some(file) => log::check(folder.path(), file, damage),
        None => outbox::check(folder.path(), damage),
    };
    assert!(is_whole || !edit.is_empty());
});

#[derive(Clone, Copy)]
struct Damage<'a> {
    table: u8,
    row: u8,
    edit: Edit<'a>,
}

impl Damage<'_> {
    /// `tables` are in the order of their tags. Does nothing if the chosen one is empty or missing.
    fn apply(self, file: &Path, tables: &[&str]) {
        let index = usize::from(self.table) % tables.len();
        let (table, tag) = (tables[index], index as u8 + 1);
        let database = rusqlite::Connection::open(file).unwrap();
        let select =
            format!("SELECT * FROM {table} LIMIT 1 OFFSET ? % (SELECT count() FROM {table})");
        let row = database.query_row(&select, [self.row], |row| <(i64, Vec<u8>)>::try_from(row));
        let Ok((key, value)) = row else {
            return;
        };
        let body = self.edit.bytes(&value[4..]);
        let checksum = crc32fast::hash(&[&[tag][..], &key.to_be_bytes(), &body].concat());
        let value = [&checksum.to_be_bytes()[..], &body].concat();
        let update = format!("UPDATE {table} SET value = ? WHERE key = ?");
        database.execute(&update, (value, key)).unwrap();
    }
}
