//! The end-to-end benchmark. `run` builds this file as a package outside the workspace.

fn main() -> std::process::ExitCode {
    tidings_e2e::main()
}
