//! The frames with which a node submits membership records to a station and looks them up, and the
//! station's answers (WIRE.md section 12.2).

use crate::code::RecordRefusal;

/// Submits a record to a station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PutRecord<'a> {
    /// The request id.
    pub id: u64,
    /// The encoded record. Decoding the frame does not validate it.
    pub record: &'a [u8],
}

/// The station's answer to a [`PutRecord`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordStored {
    /// The id of the [`PutRecord`].
    pub id: u64,
    /// The reason for a refusal, or `None` if the station holds the record.
    pub reason: Option<RecordRefusal>,
}

/// Asks a station for the records under one storage key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FindRecords {
    /// The request id.
    pub id: u64,
    /// The storage key.
    pub key: [u8; 32],
}

/// The station's answer to a [`FindRecords`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Records<'a> {
    /// The id of the [`FindRecords`].
    pub id: u64,
    /// The reason the station could not answer.
    pub reason: Option<RecordRefusal>,
    /// The concatenated records. Decoding the frame does not validate them.
    pub records: &'a [u8],
}
