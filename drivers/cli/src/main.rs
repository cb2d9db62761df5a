//! The `tidings` command. Its code is in this package's library.

fn main() -> std::process::ExitCode {
    tidings_cli::main()
}
