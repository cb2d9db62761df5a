//! The folders of tests. Together they hold gigabytes, so only those of a failed test stay.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fs, panic, process, thread};

thread_local! {
    static CREATED: RefCell<Created> = const { RefCell::new(Created(Vec::new())) };
}

/// The folders that are removed when the thread of their test ends.
struct Created(Vec<PathBuf>);

impl Drop for Created {
    fn drop(&mut self) {
        for path in &self.0 {
            fs::remove_dir_all(path).ok();
        }
    }
}

/// Creates an empty folder for one test.
pub(crate) fn folder(name: &str) -> PathBuf {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("{name}-{}-{number}", process::id()));
    // An earlier test process may have had the same id.
    fs::remove_dir_all(&path).ok();
    fs::create_dir_all(&path).unwrap();
    // A test's own thread is named after its path. Any other thread may end before the test does.
    if thread::current().name().is_some_and(|n| n.contains("::")) {
        keep_after_panic();
        CREATED.with_borrow_mut(|created| created.0.push(path.clone()));
    }
    path
}

/// A thread's values are dropped after its panic has been caught, so only a hook notices one.
fn keep_after_panic() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            CREATED.try_with(|list| list.borrow_mut().0.clear()).ok();
            print(info);
        }));
    });
}
