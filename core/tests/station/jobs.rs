//! Jobs, which a station answers only when a worker's program has them.

mod alone;
mod backbone;
mod clients;
mod peers;
mod site;
