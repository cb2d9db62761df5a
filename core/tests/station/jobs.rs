//! Jobs, which a station answers only when a worker's program has them.

mod alone;
mod backbone;
mod peers;
mod site;
