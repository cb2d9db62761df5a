//! Rewrites the npm package's WebAssembly module so that it compresses better, and so downloads
//! faster. Every function still does the same.
//!
//! - Equal functions become one.
//! - The functions with the most calls come first, where an index takes one byte.
//! - Similar functions stand side by side. The instances of a generic function are nearly equal,
//!   and gzip finds only what repeats within 32 KiB.
//! - No load or store promises an alignment. That is only a hint, and it makes otherwise equal code
//!   differ.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;

use wasm_encoder::reencode::{Error, Reencode, utils};
use wasm_encoder::{CodeSection, FunctionSection, MemArg, Module};
use wasmparser::{
    CodeSectionReader, CustomSectionReader, FunctionBody, FunctionSectionReader, Operator, Parser,
    Payload, TypeRef,
};

use crate::likeness;

/// The number of indices that take one byte.
const SHORT_INDICES: usize = 128;

/// Returns the rewritten module, without its custom sections.
pub fn shrink(mut wasm: Vec<u8>) -> Result<Vec<u8>, Error> {
    // Merging two functions can make their callers equal.
    loop {
        let merged = Functions::of(&wasm)?.merge().apply(&wasm)?;
        if merged == wasm {
            return Functions::of(&wasm)?.sort()?.apply(&wasm);
        }
        wasm = merged;
    }
}

/// The module's own functions. The index of each is its place plus `imported`.
#[derive(Default)]
struct Functions<'a> {
    imported: usize,
    types: Vec<u32>,
    bodies: Vec<FunctionBody<'a>>,
}

impl<'a> Functions<'a> {
    fn of(wasm: &'a [u8]) -> Result<Self, Error> {
        let mut all = Self::default();
        for payload in Parser::new(0).parse_all(wasm) {
            match payload? {
                Payload::ImportSection(imports) => {
                    for import in imports.into_imports() {
                        all.imported += usize::from(matches!(import?.ty, TypeRef::Func(_)));
                    }
                }
                Payload::FunctionSection(types) => {
                    all.types = types.into_iter().collect::<Result<_, _>>()?;
                }
                Payload::CodeSectionEntry(body) => all.bodies.push(body),
                _ => {}
            }
        }
        Ok(all)
    }

    fn merge(&self) -> Layout {
        let (mut layout, mut known) = (Layout::default(), BTreeMap::new());
        for (at, body) in self.bodies.iter().enumerate() {
            let index = known
                .entry((self.types[at], body.as_bytes()))
                .or_insert_with(|| self.imported + layout.push(at));
            layout.indices.insert(self.imported + at, *index);
        }
        layout
    }

    fn sort(&self) -> Result<Layout, Error> {
        let calls = self.count_calls()?;
        let mut places = Vec::from_iter(0..self.bodies.len());
        places.sort_by_key(|at| Reverse(calls[self.imported + at]));
        let short = SHORT_INDICES.saturating_sub(self.imported);
        let (frequent, others) = places.split_at(short.min(places.len()));
        let mut layout = Layout::default();
        for group in [frequent, others] {
            let bodies = Vec::from_iter(group.iter().map(|&at| self.bodies[at].as_bytes()));
            for at in likeness::order(&bodies).into_iter().map(|nth| group[nth]) {
                let index = self.imported + layout.push(at);
                layout.indices.insert(self.imported + at, index);
            }
        }
        Ok(layout)
    }

    /// How many instructions call each index.
    fn count_calls(&self) -> Result<Vec<usize>, Error> {
        let mut calls = vec![0; self.imported + self.bodies.len()];
        for body in &self.bodies {
            for operator in body.get_operators_reader()? {
                if let Operator::Call { function_index } = operator? {
                    calls[function_index as usize] += 1;
                }
            }
        }
        Ok(calls)
    }
}

#[derive(Default)]
struct Layout {
    /// The former places of the functions that remain, in their new order.
    order: Vec<usize>,
    /// The new index for each former one. Imports keep theirs.
    indices: BTreeMap<usize, usize>,
}

impl Layout {
    /// Appends the function from the place `at`, and returns its new place.
    fn push(&mut self, at: usize) -> usize {
        self.order.push(at);
        self.order.len() - 1
    }

    fn apply(mut self, wasm: &[u8]) -> Result<Vec<u8>, Error> {
        let mut module = Module::new();
        self.parse_core_module(&mut module, Parser::new(0), wasm)?;
        Ok(module.finish())
    }
}

impl Reencode for Layout {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32, Error> {
        let new = self.indices.get(&(index as usize));
        Ok(new.map_or(index, |&new| new as u32))
    }

    fn mem_arg(&mut self, access: wasmparser::MemArg) -> Result<MemArg, Error> {
        let access = utils::mem_arg(self, access)?;
        Ok(MemArg { align: 0, ..access })
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for &at in &self.order {
            functions.function(types[at]);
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
            self.parse_function_body(code, bodies[at].clone())?;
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
