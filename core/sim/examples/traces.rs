//! Prints the trace hash of each of the first N simulator seeds (2,000 by default).
//!
//! Usage: `traces [--mesh | --backbone | --kept | --resending | --accidents | --weeks
//! | --outbox] [--batches] [N]`. The flags are those of the `sim` example.
//!
//! A refactoring must not change the output. Run this before and after, and compare with `diff`.

use tidings_sim::{Options, run};

fn main() -> Result<(), String> {
    let (mut options, mut count) = (Options::default(), 2000);
    for word in std::env::args().skip(1) {
        match word.as_str() {
            "--accidents" => options.accidents = true,
            "--backbone" => options.backbone = true,
            "--batches" => options.batches = true,
            "--kept" => options.kept = true,
            "--mesh" => options.mesh = true,
            "--outbox" => options.outbox = true,
            "--resending" => options.resending = true,
            "--weeks" => options.weeks = true,
            _ => {
                let wrong = |_| format!("{word} is neither a known flag nor a count");
                count = word.parse().map_err(wrong)?;
            }
        }
    }
    for seed in 0..count {
        println!("{seed} {:?}", run(seed, &options).trace);
    }
    Ok(())
}
