use std::time::Instant;

use tidings::internal::node::epochs::{LEAST_SPREAD, SPREAD, WRONG_CLOCK};

use super::*;

fn folder(name: &str) -> PathBuf {
    let name = format!("tidings-epoch-{name}-{}", std::process::id());
    let folder = std::env::temp_dir().join(name);
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
fn the_stored_epoch_never_decreases() {
    let folder = folder("kept");
    let path = folder.join("key.epoch");
    EpochFile::create(&path).unwrap();
    assert_eq!(EpochFile::create(&path), Err(EpochFileError::Exists));
    let (one, other) = (
        EpochFile::open(path.clone()).unwrap(),
        EpochFile::open(path.clone()).unwrap(),
    );
    assert_eq!(one.kept(), 0);
    let upto = one.keep(5).unwrap();
    assert!(upto >= 5);
    assert_eq!(one.keep(upto), Ok(upto), "nothing is written for it");
    let more = one.keep(upto + 1).unwrap();
    assert!(more > upto);
    assert_eq!(other.keep(7), Ok(more), "of two the greater one stays");
    assert_eq!(EpochFile::open(path).unwrap().kept(), more);
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
fn a_missing_or_corrupt_file_names_the_next_step() {
    let folder = folder("spoilt");
    let path = folder.join("key.epoch");
    let open = |path: &Path| EpochFile::open(path.to_owned()).map(|file| file.kept());
    assert_eq!(open(&path), Err(EpochFileError::Missing));
    for text in [
        "",
        "\n",
        "12",
        "-1\n",
        "9007199254740992\n",
        "1\n2\n",
        "x\n",
    ] {
        std::fs::write(&path, text).unwrap();
        assert_eq!(open(&path), Err(EpochFileError::Corrupt), "{text:?}");
    }
    std::fs::write(&path, [0xff, b'\n']).unwrap();
    assert_eq!(open(&path), Err(EpochFileError::Corrupt));
    assert!(matches!(open(&folder), Err(EpochFileError::Io(_))));
    std::fs::write(&path, "9007199254740991\n").unwrap();
    assert_eq!(open(&path), Ok((1 << 53) - 1));
    for error in [EpochFileError::Missing, EpochFileError::Corrupt] {
        assert!(error.to_string().contains("restore it"), "{error}");
    }
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
fn a_failed_write_reserves_nothing() {
    let folder = folder("gone");
    let path = folder.join("key.epoch");
    EpochFile::create(&path).unwrap();
    let file = EpochFile::open(path).unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
    assert!(file.keep(5).is_err());
    assert_eq!(file.kept(), 0);
}

#[test]
fn files_saved_on_windows_open() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in ["12\r\n", "\u{feff}12\n", "\u{feff}12 \r\n\r\n"] {
        std::fs::write(&file, text).unwrap();
        assert_eq!(read(file.path()), Ok(12), "{text:?}");
    }
    std::fs::write(&file, b"\xff\xfe7\0\r\0\n\0").unwrap();
    assert_eq!(read(file.path()), Ok(7));
}

#[test]
fn concurrent_writers_lose_no_update() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key.epoch");
    EpochFile::create(&path).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let file = EpochFile::open(path.clone()).unwrap();
                file.update(|stored| stored + 1).unwrap();
                file.check().unwrap();
            });
        }
    });
    assert_eq!(read(&path), Ok(8));
}

const WALL: WallMs = WallMs::new(5_000);
const CLOCK: u64 = 5_000_000;

#[test]
fn sixty_blocks_in_one_instant_are_disjoint_and_within_two_seconds() {
    let mut stored = 0;
    for _ in 0..60 {
        let end = next_block(stored, CLOCK, WALL);
        assert!(end - BLOCK >= stored.max(CLOCK), "{stored} {end}");
        stored = end;
    }
    assert!(stored < CLOCK + 2_000_000, "{stored}");
}

#[test]
fn runs_from_one_snapshot_begin_at_different_epochs() {
    for (stored, spread) in [
        (0, SPREAD),
        (CLOCK + SPREAD, LEAST_SPREAD),
        (CLOCK + WRONG_CLOCK, SPREAD),
    ] {
        let mut ends = [(); 100].map(|()| next_block(stored, CLOCK, WALL));
        ends.sort_unstable();
        let width = ends[99] - ends[0];
        assert!((spread / 2..spread).contains(&width), "{stored}: {width}");
    }
}

/// Publishes on `topics` new topics. Returns their epochs, and the number of reservations.
fn run(path: &Path, topics: usize) -> (Vec<u64>, usize) {
    let settings = crate::NodeSettings::new(crate::generate_key().unwrap())
        .station("tcp://127.0.0.1:1")
        .unwrap()
        .resend_for(Duration::from_secs(60))
        .configure(|config| {
            let mut limits = tidings::ClientLimits::default();
            (limits.publish_window, limits.tickets) = (8192, 8192);
            config.limits(limits)
        });
    let mut node = settings.epoch_file(path).build().unwrap();
    let mut reservations = 0;
    let epochs = Vec::from_iter((0..topics).map(|topic| {
        let realm = tidings::RealmId::of_name("demo");
        let request = Publish::raw(realm, format!("demo/{topic}"), vec![0]);
        let sent = EpochFile::publish(node.epochs.as_ref(), request, |request, kept| {
            reservations += usize::from(kept.is_some());
            crate::requests::publish(&mut node.client, node.clock.now(), request, kept)
        });
        assert!(sent.is_ok(), "{sent:?}");
        node.client.last_epoch()
    }));
    (epochs, reservations)
}

#[test]
fn workers_of_one_key_share_no_epoch_and_stay_near_the_clock() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key.epoch");
    EpochFile::create(&path).unwrap();
    let epochs: std::collections::BTreeSet<u64> = std::thread::scope(|scope| {
        let workers = [(); 32].map(|()| scope.spawn(|| run(&path, 5).0));
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    assert_eq!(epochs.len(), 32 * 5);
    let (stored, clock) = (read(&path).unwrap(), Clock::start().now().wall);
    assert!(epochs.last().unwrap() <= &stored);
    assert!(stored < (clock.as_millis() + 2_000) * 1000, "{stored}");
}

#[test]
fn thousands_of_new_topics_cost_about_one_write_a_second() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key.epoch");
    EpochFile::create(&path).unwrap();
    let began = Instant::now();
    let (epochs, reservations) = run(&path, 5_000);
    assert!(epochs.is_sorted_by(|earlier, later| earlier < later));
    let most = 2 + began.elapsed().as_secs() as usize;
    assert!((2..=most).contains(&reservations), "{reservations}");
}
