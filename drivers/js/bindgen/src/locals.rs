//! Renumbers the locals of a WebAssembly module so that they start at the same index in most
//! functions, which makes the module compress better.
//!
//! A function's locals are numbered after its parameters. The first one holds the address of its
//! stack frame, which much of its code names. Equal code therefore has other bytes in a function
//! with one more parameter, unless unused locals make up the difference.

use std::collections::VecDeque;
use std::convert::Infallible;

use wasm_encoder::Instruction::{LocalGet, LocalSet, LocalTee};
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, Function, Module, ValType};
use wasmparser::{FunctionBody, Parser, Payload};

/// Few functions have more parameters than this.
const FIRST_LOCAL: u32 = 8;

pub fn renumber(wasm: &[u8]) -> Result<Vec<u8>, Error> {
    let (mut of_type, mut parameters) = (Vec::new(), VecDeque::new());
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::TypeSection(types) => {
                for function in types.into_iter_err_on_gc_types() {
                    of_type.push(function?.params().len() as u32);
                }
            }
            Payload::FunctionSection(types) => {
                for index in types {
                    parameters.push_back(of_type[index? as usize]);
                }
            }
            _ => {}
        }
    }
    let mut module = Module::new();
    Renumbering { parameters }.parse_core_module(&mut module, Parser::new(0), wasm)?;
    Ok(module.finish())
}

struct Renumbering {
    /// How many parameters each of the remaining functions has.
    parameters: VecDeque<u32>,
}

impl Reencode for Renumbering {
    type Error = Infallible;

    fn parse_function_body(
        &mut self,
        code: &mut CodeSection,
        body: FunctionBody<'_>,
    ) -> Result<(), Error> {
        let parameters = self.parameters.pop_front().expect("each body has a type");
        let mut locals = Vec::new();
        for group in body.get_locals_reader()? {
            let (count, kind) = group?;
            locals.push((count, self.val_type(kind)?));
        }
        let mut unused = 0;
        if let Some((count, ValType::I32)) = locals.first_mut() {
            unused = FIRST_LOCAL.saturating_sub(parameters);
            *count += unused;
        }
        let (mut function, mut operators) = (Function::new(locals), body.get_operators_reader()?);
        while !operators.eof() {
            let mut instruction = self.parse_instruction(&mut operators)?;
            if let LocalGet(index) | LocalSet(index) | LocalTee(index) = &mut instruction
                && *index >= parameters
            {
                *index += unused;
            }
            function.instruction(&instruction);
        }
        code.function(&function);
        Ok(())
    }
}
