//! The build tool that generates the JavaScript bindings for the npm package's WebAssembly module.
//! It runs wasm-bindgen, and writes `native.js`, its types and its module.
//!
//! Usage: `tidings-bindgen MODULE FOLDER [--shrink]`. `--shrink` takes some seconds, and makes the
//! download smaller.

mod likeness;
mod locals;
mod names;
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
        let paths = ["native_bg.wasm", "native.js"].map(|name| folder.join(name));
        let shrunk = shrink::shrink(locals::renumber(&fs::read(&paths[0])?)?)?;
        let (wasm, script) = names::shorten(&shrunk, &fs::read_to_string(&paths[1])?)?;
        fs::write(&paths[0], wasm)?;
        fs::write(&paths[1], script)?;
    }
    Ok(())
}
