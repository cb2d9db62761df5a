//! What becomes of sealed jobs when workers and stations end, and when workers are slow.

mod blocking;
mod ends;
mod load;
mod pool;
