//! One test per family, so that a test filter can select a family.

use super::{folder, path, read};
use crate::{BUILTIN, decompress_json, json_files, run_file};

fn check_family(family: &str) {
    let report = run_file(&folder(), &path(family));
    assert!(report.failed.is_empty(), "{}", report.failed.join("\n"));
    assert!(report.accepted > 0);
    // Traces with a `config` have no refused entries.
    assert!(report.refused > 0 || read(family)["entries"][0]["config"].is_object());
}

macro_rules! families {
    ($($folder:literal: $($name:ident)+;)+) => {
        $($(
            #[test]
            fn $name() {
                check_family(concat!($folder, stringify!($name)));
            }
        )+)+

        #[test]
        fn every_file_has_a_test() {
            let mut tested = [$($(path(concat!($folder, stringify!($name))),)+)+];
            tested.sort();
            assert_eq!(json_files(&folder()).unwrap(), tested);
        }
    };
}

families! {
    "": cbor codes frames handshake ids keys objects positions publications seal seal_limits topics
        backoff continuity dedup guess hub links liveness mesh node order outcomes resume ring
        sources station batches runs calls grants records credit history key_history permissions
        sequences tallies terms derived_keys names peer_logs history_reader passes slow_links
        announcements jobs
        packed_positions invitations exports;
    "rfc/": rfc8032 rfc8949;
}

#[test]
fn every_code_has_a_vector() {
    assert_eq!(read("codes")["accepted"], tidings::code::all().count());
}

#[test]
fn the_built_in_vectors_equal_the_files() {
    assert_eq!(BUILTIN.len(), json_files(&folder()).unwrap().len());
    for (family, file) in BUILTIN {
        assert!(decompress_json(file).unwrap() == read(family), "{family}");
    }
}
