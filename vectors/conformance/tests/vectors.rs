//! Runs the vectors through the public interface, in a program that `cargo test-core` can select.

#[test]
fn the_core_passes_every_family_of_vectors() {
    let reports = tidings_conformance::run_builtin();
    assert!(!reports.is_empty());
    for report in reports {
        let failed = report.failed.join("\n");
        assert!(failed.is_empty(), "{}:\n{failed}", report.family);
    }
}
