//! Files work after PowerShell has saved them, which its `>` does in UTF-16 with a mark and CRLF.

use super::{publish, realm};
use crate::daily_use::site::{Site, utf16};

fn redirect(site: &Site, file: &str, text: &str) {
    site.write(file, utf16(&text.replace('\n', "\r\n"), u16::to_le_bytes));
}

#[test]
fn an_invitation_a_node_toml_an_input_and_an_export_work_in_utf16() {
    let (site, _up) = realm(&["ann"]);
    redirect(&site, "ann/node.toml", &site.read("ann/node.toml"));
    redirect(&site, "input.txt", "grüß\ndich\n");
    publish(&site, "ann", "input.txt").exits(0);

    let invitation = site.start("invite team bob --json").exits(0).out();
    redirect(&site, "bob.json", &invitation);
    let sub = "sub demo/acme/news --config bob.json --from invited --since start --until-now";
    assert_eq!(site.start(sub).exits(0).out(), "grüß\ndich\n");

    let export = site.start(&format!("{sub} --json --signed")).exits(0).out();
    redirect(&site, "export.jsonl", &export);
    let verify = "verify export.jsonl export.jsonl --config bob.json --from invited";
    let report = site.start(verify).exits(0).out();
    assert!(report.contains("numbers 1 to 2"), "{report}");
}
