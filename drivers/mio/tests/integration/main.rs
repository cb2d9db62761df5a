//! The driver's integration tests. They share one binary, so that their waits overlap.

#[cfg(feature = "files")]
mod abandoned;
mod batches;
mod calls;
#[path = "../common/mod.rs"]
mod common;
mod driver;
mod event_loops;
mod mesh;
mod mixed;
#[cfg(feature = "files")]
mod open;
mod records;
#[cfg(target_os = "linux")]
mod sigpipe;
mod sockets;
mod tls;

// Tests start in alphabetical order, and these include the longest timeouts.
mod black_box_tcp {
    tidings_suite::suite!(crate::driver::Mio<false>);
}

mod black_box_tls {
    tidings_suite::suite!(crate::driver::Mio<true>);
}

#[cfg(feature = "files")]
mod finishing {
    tidings_suite::__finishing!(crate::driver::Mio<false>);
}

mod callbacks {
    tidings_suite::__callbacks!(crate::driver::Mio<false>);
}
