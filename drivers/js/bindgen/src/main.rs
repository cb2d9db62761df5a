//! The build tool that generates the JavaScript bindings for the npm package's WebAssembly module.
//! It runs wasm-bindgen, and writes `native.js`, its types and its module.
//!
//! Usage: `tidings-bindgen MODULE FOLDER [--shrink]`. `--shrink` takes some seconds, and makes the
//! download smaller.

mod likeness;
mod locals;
mod shrink;

use std::error::Error;
use std::fs;
use std::path::PathBuf;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let (module, folder, shrinks) = match &arguments[..] {
        [module, folder] => (module, folder, false),
        [module, folder, flag] if flag.as_os_str() == "--shrink" => (module, folder, true),
        _ => return Err("usage: tidings-bindgen MODULE FOLDER [--shrink]".into()),
    };
    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name("native").web(true)?;
    bindgen.typescript(true).omit_default_module_path(true);
    bindgen.remove_name_section(true).generate(folder)?;
    if shrinks {
        let written = folder.join("native_bg.wasm");
        let renumbered = locals::renumber(&fs::read(&written)?)?;
        fs::write(&written, shrink::shrink(renumbered)?)?;
    }
    Ok(())
}
