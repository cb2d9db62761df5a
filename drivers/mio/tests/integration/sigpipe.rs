//! A program need not ignore `SIGPIPE`.

use tidings_suite::Driver;
use tidings_suite::internal::sigpipe::a_broken_connection_raises_no_sigpipe;

use crate::driver::Mio;

#[test]
fn a_broken_plain_connection_raises_no_sigpipe() {
    a_broken_connection_raises_no_sigpipe(&Mio::<false>::new());
}

#[test]
fn a_broken_tls_connection_raises_no_sigpipe() {
    a_broken_connection_raises_no_sigpipe(&Mio::<true>::new());
}
