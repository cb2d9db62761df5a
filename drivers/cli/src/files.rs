//! The formats of the files that the command reads and writes.

pub(crate) mod groupfile;
pub(crate) mod keyfile;
pub(crate) mod signedfile;
pub(crate) mod sourcefile;
pub(crate) mod textfile;
pub(crate) mod tomlfile;
