//! Creating and opening the file.

use super::*;

/// Returns the message, after checking that it names the file and that the file is unchanged.
fn refusal(folder: &Path, content: &[u8]) -> String {
    fs::write(file_in(folder), content).unwrap();
    let message = try_open(folder).unwrap_err().to_string();
    assert!(
        message.contains(file_in(folder).to_str().unwrap()),
        "{message}"
    );
    assert!(fs::read(file_in(folder)).unwrap() == content, "{message}");
    message
}

#[test]
fn an_unusable_file_is_named_and_left_unchanged() {
    let (folder, mut store) = new_store();
    append(&mut store, 200, 500);
    drop(store);
    let folder = folder.path();
    let good = fs::read(file_in(folder)).unwrap();
    let patched = |at: usize, byte| {
        let mut content = good.clone();
        content[at] = byte;
        content
    };
    let zeroed_tail = [&good[..4096], &vec![0; good.len() - 4096]].concat();
    let cut = [0, 1, 100, 4096, good.len() - 4096, good.len() - 1].map(|at| good[..at].to_vec());
    for content in cut.into_iter().chain([vec![0; good.len()], zeroed_tail]) {
        let message = refusal(folder, &content);
        assert!(
            message.contains("is damaged") && message.contains("restore a backup"),
            "{message}"
        );
    }
    assert!(refusal(folder, &[b'x'; 5000]).contains("not a tidings log"));
    assert!(refusal(folder, &patched(68, 0)).contains("not a tidings log"));
    assert!(refusal(folder, &patched(63, 5)).contains("format 5, which this release cannot read"));

    let other = RealmId::of_name("other");
    drop(LogStore::open_with_spare(folder, other, SPARE_BYTES).unwrap());
    let content = fs::read(folder.join(format!("{other}.sqlite"))).unwrap();
    assert!(refusal(folder, &content).contains(&format!("rename it to {other}.sqlite")));

    fs::write(file_in(folder), good).unwrap();
    assert_eq!(numbers(&mut open(folder), None, false).len(), 200);
}

#[test]
fn a_newer_format_in_the_write_ahead_log_is_left_unchanged() {
    let (folder, store) = new_store();
    let connection = store.rows.connection();
    connection.execute_batch("PRAGMA user_version = 5").unwrap();
    let image = crash_image(folder.path());
    let wal = file_in(image.path()).with_extension("sqlite-wal");
    let (content, log) = (fs::read(file_in(image.path())), fs::read(&wal).unwrap());
    assert!(refusal(image.path(), &content.unwrap()).contains("use a newer release"));
    assert!(fs::read(wal).unwrap() == log);
}

#[test]
fn a_write_ahead_log_without_its_file_is_refused() {
    let (folder, mut store) = new_store();
    append(&mut store, 1, 1);
    let image = crash_image(folder.path());
    fs::remove_file(file_in(image.path())).unwrap();
    let message = try_open(image.path()).unwrap_err().to_string();
    assert!(message.contains("only its -wal file exists"), "{message}");
}

#[test]
fn a_second_user_is_refused() {
    let (folder, mut store) = new_store();
    let message = try_open(folder.path()).unwrap_err().to_string();
    assert!(message.starts_with("another process uses"), "{message}");
    append(&mut store, 1, 1);
    drop(store);
    assert_eq!(open(folder.path()).extent().last, 1);
}

#[test]
fn an_interrupted_creation_starts_again() {
    let folder = tempfile::tempdir().unwrap();
    let temporary = file_in(folder.path()).with_extension("new");
    fs::write(&temporary, "SQLite format 3\0").unwrap();
    let mut store = LogStore::open(folder.path(), realm()).unwrap();
    assert_eq!((store.realm(), append(&mut store, 1, 1).last), (realm(), 1));
    assert!(!temporary.exists());
    assert_eq!(
        temporary.with_extension("spare").metadata().unwrap().len(),
        8 << 20
    );
}

#[test]
fn opening_reading_and_idle_commits_write_nothing() {
    let (folder, mut store) = new_store();
    let state = || Commit {
        state: Some(Bytes::from_static(b"state")),
        ..idle()
    };
    append(&mut store, 10, 10);
    commit(&mut store, state());
    drop(store);
    let path = file_in(folder.path());
    let before = fs::read(&path).unwrap();
    let mut store = open(folder.path());
    assert_eq!(numbers(&mut store, None, true), [6, 7, 8, 9, 10]);
    commit(&mut store, idle());
    commit(&mut store, state());
    assert_eq!(
        path.with_extension("sqlite-wal").metadata().unwrap().len(),
        0
    );
    assert!(fs::read(&path).unwrap() == before);
}

#[test]
fn an_entry_has_the_documented_layout() {
    let (_folder, mut store) = new_store();
    append(&mut store, 1, 2);
    let sql = "SELECT hex(value) FROM entries WHERE key = 1";
    let row: String = store
        .rows
        .connection()
        .query_row(sql, [], |row| row.get(0))
        .unwrap();
    // The checksum comes from Python's `zlib.crc32`.
    let fields = [
        "88A9AA3E",
        "000000000000000A",
        "0007",
        "64656D6F2F7431",
        "0101",
    ];
    assert_eq!(row, fields.concat());
}

#[test]
fn metadata_that_counts_more_than_the_file_can_hold_is_refused() {
    for (last, buckets) in [(1 << 32, 1), (0, 1 << 32)] {
        let (folder, store) = new_store();
        let mut meta = store.log.disk.meta;
        (meta.last, meta.buckets) = (last, buckets);
        store.rows.apply(&meta.row()).unwrap();
        let image = crash_image(folder.path());
        let error = try_open(image.path()).unwrap_err().to_string();
        assert!(error.contains("more than the file can hold"), "{error}");
    }
}
