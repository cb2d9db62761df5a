//! Runs tidings stations on NATS JetStream.
