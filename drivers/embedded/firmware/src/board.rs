//! The example firmware's access to its hardware: the UART, the clock and the stack of QEMU's
//! `mps2-an386` board, a Cortex-M4. A port to another board replaces this file.

use cortex_m_rt::STACK_PAINT_VALUE;
use embedded_io::{ErrorKind, ErrorType, Read, ReadReady, Write, WriteReady};
use tidings::{Instant, Now, WallMs};

const CPU_HZ: u32 = 25_000_000;

#[derive(Clone, Copy)]
#[repr(u32)]
enum Register {
    UartData = 0x4000_4000,
    UartState = 0x4000_4004,
    UartControl = 0x4000_4008,
    UartClearInterrupt = 0x4000_400c,
    UartDivider = 0x4000_4010,
    Centiseconds = 0x4002_8014,
    TickControl = 0xe000_e010,
    TickReload = 0xe000_e014,
    EnableInterrupt = 0xe000_e100,
    ClearInterrupt = 0xe000_e280,
    InterruptState = 0xe000_ed04,
}

impl Register {
    fn read(self) -> u32 {
        // SAFETY: the address is a register of this board.
        unsafe { (self as usize as *const u32).read_volatile() }
    }

    fn write(self, value: u32) {
        // SAFETY: the address is a register of this board, and none of them affects memory.
        unsafe { (self as usize as *mut u32).write_volatile(value) }
    }
}

/// Bits of `UartState`.
const TX_FULL: u32 = 1 << 0;
const RX_FULL: u32 = 1 << 1;
const RX_OVERRUN: u32 = 1 << 3;
/// The UART's receive and transmit interrupts.
const UART_INTERRUPTS: u32 = 0b11;

pub(crate) fn init() -> (Uart, Clock) {
    // A masked interrupt runs no handler, but it still ends `sleep`.
    cortex_m::interrupt::disable();
    Register::UartDivider.write(CPU_HZ / 115_200);
    Register::UartControl.write(0b1111); // Enable both directions and their interrupts.
    Register::EnableInterrupt.write(UART_INTERRUPTS);
    Register::TickReload.write(CPU_HZ / 100);
    Register::TickControl.write(0b111); // Count CPU cycles and interrupt at zero.
    (Uart, Clock(0))
}

/// Sleeps until the UART is ready, for at most 10 ms.
pub(crate) fn sleep() {
    cortex_m::asm::wfi();
    Register::UartClearInterrupt.write(UART_INTERRUPTS);
    Register::ClearInterrupt.write(UART_INTERRUPTS);
    Register::InterruptState.write(1 << 25); // Clear the tick.
}

/// Extends the board's 100 Hz counter to 64 bits.
pub(crate) struct Clock(u64);

impl Clock {
    /// The wall time is 0, because the board has no wall clock.
    pub(crate) fn now(&mut self) -> Now {
        self.0 += u64::from(Register::Centiseconds.read().wrapping_sub(self.0 as u32));
        Now::new(Instant::from_millis(self.0 * 10), WallMs::new(0))
    }
}

pub(crate) struct Uart;

impl ErrorType for Uart {
    type Error = ErrorKind;
}

impl ReadReady for Uart {
    fn read_ready(&mut self) -> Result<bool, ErrorKind> {
        let state = Register::UartState.read();
        if state & RX_OVERRUN != 0 {
            Register::UartState.write(RX_OVERRUN);
            return Err(ErrorKind::InvalidData);
        }
        Ok(state & RX_FULL != 0)
    }
}

impl Read for Uart {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, ErrorKind> {
        let Some(byte) = buffer.first_mut() else {
            return Ok(0);
        };
        while !self.read_ready()? {}
        *byte = Register::UartData.read() as u8;
        Ok(1)
    }
}

impl WriteReady for Uart {
    fn write_ready(&mut self) -> Result<bool, ErrorKind> {
        Ok(Register::UartState.read() & TX_FULL == 0)
    }
}

impl Write for Uart {
    fn write(&mut self, bytes: &[u8]) -> Result<usize, ErrorKind> {
        let Some(&byte) = bytes.first() else {
            return Ok(0);
        };
        self.flush()?;
        Register::UartData.write(byte.into());
        Ok(1)
    }

    fn flush(&mut self) -> Result<(), ErrorKind> {
        while !self.write_ready()? {}
        Ok(())
    }
}

/// The greatest stack depth so far, in bytes. The start-up code fills the stack with a pattern.
pub(crate) fn stack_used() -> usize {
    unsafe extern "C" {
        static _stack_start: u32;
        static _stack_end: u32;
    }
    let (bottom, top) = (
        &raw const _stack_end as usize,
        &raw const _stack_start as usize,
    );
    // SAFETY: the linker reserves these aligned words, and the start-up code has initialised them.
    let is_used = |at: &usize| unsafe { (*at as *const u32).read_volatile() } != STACK_PAINT_VALUE;
    top - (bottom..top).step_by(4).find(is_used).unwrap_or(top)
}
