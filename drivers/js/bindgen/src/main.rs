//! Usage: `tidings-bindgen MODULE FOLDER [--sort]`. Writes `native.js`, its types and its module.
//!
//! `--sort` takes some seconds, and makes the download smaller.

mod likeness;
mod order;

use std::error::Error;
use std::fs;
use std::path::PathBuf;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let (module, folder, sorts) = match &arguments[..] {
        [module, folder] => (module, folder, false),
        [module, folder, flag] if flag.as_os_str() == "--sort" => (module, folder, true),
        _ => return Err("usage: tidings-bindgen MODULE FOLDER [--sort]".into()),
    };
    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name("native").web(true)?;
    bindgen.typescript(true).omit_default_module_path(true);
    bindgen.remove_name_section(true).generate(folder)?;
    if sorts {
        let written = folder.join("native_bg.wasm");
        fs::write(&written, order::sort_functions(&fs::read(&written)?)?)?;
    }
    Ok(())
}
