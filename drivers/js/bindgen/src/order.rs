//! Sorts a module's functions by name, so that the module compresses better.
//!
//! The instances of a generic function are nearly equal, and gzip finds only what repeats within
//! 32 KiB. Side by side, they take about 25 KB less than in wasm-bindgen's order.

use std::collections::BTreeMap;
use std::convert::Infallible;

use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{
    CodeSectionReader, CustomSectionReader, FunctionSectionReader, KnownCustom, Name, Parser,
    Payload, TypeRef,
};

/// Returns the module with its functions in order, and without its custom sections.
pub fn sort_functions(wasm: &[u8]) -> Result<Vec<u8>, Error> {
    let (mut imported, mut defined, mut keys) = (0, 0, BTreeMap::new());
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += u32::from(matches!(import?.ty, TypeRef::Func(_)));
                }
            }
            Payload::FunctionSection(functions) => defined = functions.count(),
            Payload::CustomSection(section) => read_keys(&section, &mut keys)?,
            _ => {}
        }
    }
    let mut order = Vec::from_iter(0..defined);
    order.sort_by_key(|at| keys.get(&(imported + at)));
    let indices = (imported..).zip(&order);
    let indices = indices.map(|(new, at)| (imported + at, new)).collect();
    let mut module = Module::new();
    Sorted { order, indices }.parse_core_module(&mut module, Parser::new(0), wasm)?;
    Ok(module.finish())
}

fn read_keys(section: &CustomSectionReader, keys: &mut BTreeMap<u32, String>) -> Result<(), Error> {
    let KnownCustom::Name(subsections) = section.as_known() else {
        return Ok(());
    };
    for subsection in subsections {
        if let Name::Function(functions) = subsection? {
            for function in functions {
                let function = function?;
                keys.insert(function.index, sort_key(function.name));
            }
        }
    }
    Ok(())
}

/// The name without generic arguments: `<Map<K, V>>::get::<Q>` becomes `Map::get::`.
fn sort_key(name: &str) -> String {
    let mut depth = 0_usize;
    let outermost = name.trim_start_matches('<').chars().filter(|letter| {
        match letter {
            '<' => depth += 1,
            '>' => depth = depth.saturating_sub(1),
            _ => return depth == 0,
        }
        false
    });
    outermost.collect()
}

struct Sorted {
    /// The former places of the module's own functions, in their new order.
    order: Vec<u32>,
    /// The new index for each former one. Imports keep theirs.
    indices: BTreeMap<u32, u32>,
}

impl Reencode for Sorted {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32, Error> {
        Ok(self.indices.get(&index).copied().unwrap_or(index))
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for &at in &self.order {
            functions.function(types[at as usize]);
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        code: &mut CodeSection,
        section: CodeSectionReader<'_>,
    ) -> Result<(), Error> {
        let bodies = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for at in self.order.clone() {
            self.parse_function_body(code, bodies[at as usize].clone())?;
        }
        Ok(())
    }

    fn parse_custom_section(
        &mut self,
        _: &mut Module,
        _: CustomSectionReader<'_>,
    ) -> Result<(), Error> {
        Ok(())
    }
}
