//! Compresses the vectors that the crate compiles in.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use miniz_oxide::deflate::compress_to_vec_zlib;

/// Higher levels take longer and gain little.
const LEVEL: u8 = 6;

fn main() -> io::Result<()> {
    // A package has its own copy. A checkout has a link, which Git for Windows turns into a file.
    let vectors = match Path::new("vectors").is_dir() {
        true => "vectors",
        false => "../../vectors",
    };
    println!("cargo::rerun-if-changed={vectors}");
    let output = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    compress_folder(Path::new(vectors), &output)
}

/// Writes `NAME.zlib` below `output` for each `NAME.json` below `input`.
fn compress_folder(input: &Path, output: &Path) -> io::Result<()> {
    fs::create_dir_all(output)?;
    for entry in fs::read_dir(input)? {
        let entry = entry?;
        let (source, target) = (entry.path(), output.join(entry.file_name()));
        if source.is_dir() {
            compress_folder(&source, &target)?;
        } else if source.extension() == Some("json".as_ref()) {
            let compressed = compress_to_vec_zlib(&fs::read(source)?, LEVEL);
            fs::write(target.with_extension("zlib"), compressed)?;
        }
    }
    Ok(())
}
