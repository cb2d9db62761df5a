//! Runs the built-in vectors. The module's only import prints a line.

#[link(wasm_import_module = "host")]
unsafe extern "C" {
    fn print_line(text: *const u8, len: usize);
}

fn print(line: &str) {
    // SAFETY: the host reads `len` bytes and keeps no pointer.
    unsafe { print_line(line.as_ptr(), line.len()) }
}

/// Returns whether all vectors passed.
#[unsafe(no_mangle)]
pub extern "C" fn run_vectors() -> bool {
    std::panic::set_hook(Box::new(|panic| print(&panic.to_string())));
    let (mut passed, mut failed) = (0, 0);
    for report in tidings_conformance::run_builtin() {
        passed += report.accepted + report.refused;
        failed += report.failed.len();
        for failure in report.failed {
            print(&format!("{}: {failure}", report.family));
        }
    }
    print(&format!("wasm32: {passed} vectors passed, {failed} failed"));
    passed > 0 && failed == 0
}
