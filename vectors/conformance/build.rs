//! Compresses the vectors that the crate compiles in.

use std::path::PathBuf;
use std::{env, fs, io};

use miniz_oxide::deflate::compress_to_vec_zlib;

/// Higher levels take longer and gain little.
const LEVEL: u8 = 6;

/// Writes `NAME.zlib` to the output folder for each `NAME.json` of the vectors.
fn main() -> io::Result<()> {
    // The code names each file that it includes, so a new file of vectors also changes the code.
    println!("cargo::rerun-if-changed=conformance/src");
    let output = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    for folder in [".", "rfc"] {
        fs::create_dir_all(output.join(folder))?;
        for entry in fs::read_dir(folder)? {
            let source = entry?.path();
            if source.extension() == Some("json".as_ref()) {
                println!("cargo::rerun-if-changed={}", source.display());
                let compressed = compress_to_vec_zlib(&fs::read(&source)?, LEVEL);
                fs::write(output.join(source).with_extension("zlib"), compressed)?;
            }
        }
    }
    Ok(())
}
