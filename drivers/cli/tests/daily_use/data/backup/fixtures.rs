//! The marks of a backup must keep their effect in every later release.
//!
//! Release 0.2.0 wrote `compatibility/marked-v1/`. Never regenerate it. `copy/` is the backup of a
//! station that had stored 1 to 3 on `demo/a`. `restored/` holds that log after a station has
//! started on it and stored x on `demo/b`.

use tidings::WallMs;
use tidings_store::internal::backups::backup_date;

use super::Kept;
use crate::daily_use::site::Site;

const BACKUP_DATE: WallMs = WallMs::new(1_799_105_596_774);

fn start(site: &Site, folder: &str) -> Kept {
    let flags = "--listen tcp://127.0.0.1:0 --keep demo=forever";
    Kept::of(site.start(&format!("station {flags} --data {folder}")))
}

#[test]
fn the_first_marks_of_a_backup_still_give_their_gaps() {
    let site = Site::new();
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compatibility/marked-v1");
    site.shell(&format!("cp -r '{fixtures}'/. .")).exits(0);
    assert_eq!(backup_date(&site.folder.join("copy")), Some(BACKUP_DATE));
    let [_, restored] = ["copy", "restored"].map(|folder| {
        let station = start(&site, folder);
        assert_eq!(station.replay(&site, "").exits(1).out(), "1\n2\n3\n");
        for flags in ["--since start", "--last"] {
            assert_eq!(station.gaps(&site, flags), ["restored"], "{folder} {flags}");
        }
        station
    });
    let newer = format!("sub demo/b --from open --last --until-now {}", restored.at);
    assert_eq!(site.start(&newer).exits(0).out(), "x\n");
}
