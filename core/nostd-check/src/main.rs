//! A static Linux program that runs the core without std or libc.
//!
//! It supplies its own `_start`, panic handler and optional allocator. The exit code is the number
//! of the first failing step.

#![no_std]
#![no_main]

#[cfg(feature = "alloc")]
extern crate alloc;

mod access;
#[cfg(feature = "alloc")]
mod heap;
mod memory;
#[cfg(feature = "alloc")]
mod network;
mod steps;

use core::arch::{asm, global_asm};

// The kernel enters with the stack aligned to 16 and no return address; a call expects one.
global_asm!(
    ".globl _start",
    "_start:",
    "xor ebp, ebp",
    "and rsp, -16",
    "call {start}",
    "ud2",
    start = sym start,
);

extern "C" fn start() -> ! {
    let failed = steps::ALL.iter().position(|step| !step());
    exit(failed.map_or(0, |index| index as u64 + 1))
}

fn exit(code: u64) -> ! {
    // SAFETY: system call 60 is `exit`, which takes one number and does not return.
    unsafe { asm!("syscall", in("rax") 60, in("rdi") code, options(noreturn, nostack)) }
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    exit(101)
}
