//! Usage: `tidings-bindgen MODULE FOLDER`. Writes `native.js`, its types and its module.

mod order;

use std::error::Error;
use std::fs;
use std::path::PathBuf;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [module, folder] = &arguments[..] else {
        return Err("usage: tidings-bindgen MODULE FOLDER".into());
    };
    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name("native").web(true)?;
    bindgen.typescript(true).omit_default_module_path(true);
    bindgen.generate(folder)?;
    let written = folder.join("native_bg.wasm");
    let sorted = order::sort_functions(&fs::read(&written)?)?;
    Ok(fs::write(written, sorted)?)
}
