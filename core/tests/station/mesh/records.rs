//! Records in real stations and clients.

mod admission;
mod permissions;
mod resolver;
mod services;
mod store;
mod terms;
mod views;

use tidings::code::{RecordRefusal, SourceRefusal};
use tidings::record::{Found, Query, Record, RecordDraft, RecordError, Statement, key_id};
use tidings::wire::{Frame, FrameSplit, capability, next_frame};
use tidings::{NodeId, StationConfig};

use crate::common::{realm, signer};
use crate::mesh::net::{MeshNet, id, member};

/// Seeds of keys. The hosts use small numbers.
const REALM_KEY: u64 = 1000;
const ORG_KEY: u64 = 1001;
const OTHER_KEY: u64 = 1002;

fn trusting(host: usize, stations: usize) -> StationConfig {
    member(host, stations).trust(realm(), key_id(&signer(REALM_KEY)))
}

fn membership(host: usize) -> Statement {
    Statement::Member { node: id(host) }
}

fn directory(key: u64) -> Statement {
    Statement::Directory {
        org: "acme".into(),
        org_key: key_id(&signer(key)),
    }
}

fn delegation(node: NodeId, distributor: bool) -> Statement {
    Statement::Delegation {
        org: "acme".into(),
        node,
        distributor,
    }
}

fn withdrawn(statement: Statement) -> Statement {
    Statement::Tombstone(statement.subject())
}

fn refused(reason: RecordRefusal) -> Result<(), RecordError> {
    Err(RecordError::Refused(reason))
}

fn denied(reason: SourceRefusal) -> Found {
    Err(RecordError::Denied(reason))
}

impl MeshNet {
    fn trusting_node(&mut self, stations: &[usize]) -> usize {
        self.configured_node(stations, |config| {
            config.trust(realm(), key_id(&signer(REALM_KEY)))
        })
    }

    fn sign(&mut self, key: u64, statement: Statement) -> Record {
        self.sign_with(key, statement, |_| {})
    }

    /// Signs a record with a greater version than all earlier ones.
    fn sign_with(
        &mut self,
        key: u64,
        statement: Statement,
        adjust: impl FnOnce(&mut RecordDraft),
    ) -> Record {
        self.run(1);
        let mut draft = RecordDraft::new(realm(), statement, self.now().wall);
        adjust(&mut draft);
        draft.sign(&signer(key)).expect("a valid draft")
    }

    fn endorse_for(&mut self, host: usize, millis: u64) -> Record {
        self.sign_with(REALM_KEY, membership(host), |draft| {
            draft.expires_at = draft.issued_at.saturating_add(millis);
        })
    }

    /// Submits a record, and returns the first refusal.
    fn put(&mut self, node: usize, record: &Record) -> Result<(), RecordError> {
        let now = self.now();
        let request = self.client(node).put_record(now, record)?;
        self.run(0);
        let stored = self.client(node).poll_stored(request).expect("answered");
        stored.into_iter().try_for_each(|(_, result)| result)
    }

    #[track_caller]
    fn issue(&mut self, node: usize, key: u64, statement: Statement) -> Record {
        let record = self.sign(key, statement);
        assert_eq!(self.put(node, &record), Ok(()));
        record
    }

    fn find(&mut self, node: usize, query: Query) -> Found {
        let now = self.now();
        let request = self.client(node).find_records(now, query)?;
        let found = (0..50).find_map(|_| {
            self.run(100);
            self.client(node).poll_found(request)
        });
        found.expect("a lookup ends within its timeout")
    }

    fn find_member(&mut self, node: usize, host: usize) -> Found {
        self.find(node, Query::Member(realm(), id(host)))
    }

    fn held(&self, station: usize) -> usize {
        let mut lines = self.stations[station].memory().lines.into_iter();
        lines
            .find(|line| line.name == "records")
            .expect("listed")
            .used
    }

    /// Makes a host send `bytes` in place of the records in each submission and each answer.
    fn substitute(&mut self, host: usize, bytes: &[u8]) {
        let bytes = bytes.to_vec();
        let rewrite = move |mut input: &[u8]| {
            let mut output = Vec::new();
            while let Ok(FrameSplit::Frame { body, taken }) = next_frame(input, u32::MAX) {
                let mut frame = Frame::decode_with(body, capability::RECORDS).expect("valid");
                match &mut frame {
                    Frame::PutRecord(put) => put.record = &bytes,
                    Frame::Records(answer) => answer.records = &bytes,
                    _ => {}
                }
                frame.encode_framed(&mut output);
                input = &input[taken..];
            }
            output
        };
        self.rewrites.insert(host, Box::new(rewrite));
    }
}
