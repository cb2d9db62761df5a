//! Shortens the names of a module's imports and exports, in the module and in its script.
//!
//! wasm-bindgen ends each import with a hash of its own, which gzip cannot compress. The new names
//! all start with one hash of the former ones, so a script still refuses another release's module.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};

use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{ExportSection, ImportSection, Module};
use wasmparser::{Export, ExternalKind, ImportSectionReader, Parser, Payload};

/// Returns the module and the script. It panics if the script lacks an import.
pub fn shorten(wasm: &[u8], script: &str) -> Result<(Vec<u8>, String), Error> {
    let (mut imports, mut exports) = (Vec::new(), Vec::new());
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(section) => {
                for import in section.into_imports() {
                    imports.push(import?.name);
                }
            }
            Payload::ExportSection(section) => {
                for export in section {
                    let export = export?;
                    exports.extend((export.kind == ExternalKind::Func).then_some(export.name));
                }
            }
            _ => {}
        }
    }
    let mut hasher = DefaultHasher::new();
    (&imports, &exports).hash(&mut hasher);
    let hash = hasher.finish() as u32;
    let numbered = imports.iter().chain(&exports).enumerate();
    let mut names =
        Names(BTreeMap::from_iter(numbered.map(|(number, name)| {
            (*name, format!("_{hash:08x}_{number}"))
        })));

    // An export can have the name of one of the script's own functions.
    let mut parts = script.split("wasm.");
    let mut script = String::from_iter(parts.next());
    for part in parts {
        let end = part.find(|it: char| !it.is_alphanumeric() && it != '_');
        let (name, rest) = part.split_at(end.unwrap_or(part.len()));
        script.extend(["wasm.", names.of(name), rest]);
    }
    for name in imports {
        let key = format!(" {name}:");
        assert!(script.contains(&key), "the script lacks the import {name}");
        script = script.replace(&key, &format!(" {}:", names.of(name)));
    }
    let mut module = Module::new();
    names.parse_core_module(&mut module, Parser::new(0), wasm)?;
    Ok((module.finish(), script))
}

/// The new name for each former one.
struct Names<'a>(BTreeMap<&'a str, String>);

impl Names<'_> {
    fn of<'a>(&'a self, name: &'a str) -> &'a str {
        self.0.get(name).map_or(name, String::as_str)
    }
}

impl Reencode for Names<'_> {
    type Error = Infallible;

    fn parse_import_section(
        &mut self,
        imports: &mut ImportSection,
        section: ImportSectionReader<'_>,
    ) -> Result<(), Error> {
        for import in section.into_imports() {
            let import = import?;
            let kind = self.entity_type(import.ty)?;
            imports.import(import.module, self.of(import.name), kind);
        }
        Ok(())
    }

    fn parse_export(
        &mut self,
        exports: &mut ExportSection,
        export: Export<'_>,
    ) -> Result<(), Error> {
        let kind = self.export_kind(export.kind)?;
        exports.export(self.of(export.name), kind, export.index);
        Ok(())
    }
}
