//! Tests of tokio nodes on the test bed, in virtual time.

mod orders;
