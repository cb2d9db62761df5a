//! Splits a publication's signed bytes (`tbs`) into parts, so that a *run*, a frame with several
//! publications, can save bytes by omitting the parts that repeat the previous one.
//!
//! Any cuts give a correct run. The parts are: the front, `seq`, `epoch`, `realm`, `topic`, the
//! body, the fields after it, and the date.

use super::PARTS;
use crate::wire::cbor::{Fields, Strict};

/// The part that holds the payload.
pub(super) const BODY: usize = 5;

/// The encoded lengths of a date, of `publisher` with the next key, and of `key_id` with `scheme`.
const DATE: usize = 9;
const PUBLISHER: usize = 57;
const SEAL: usize = 24;

/// The cuts of the latest `tbs`. They mostly fit the next one, which then needs no parsing.
#[derive(Debug, Default)]
pub struct Cuts {
    /// The ends of the parts before the body.
    ends: [usize; BODY],
    heads: Heads,
    is_sealed: bool,
}

/// The bytes that hold the number of fields and the length of the topic.
type Heads = (u8, [u8; 3]);

impl Cuts {
    /// Returns the parts of `tbs`.
    #[inline]
    pub(crate) fn cut<'a>(&mut self, tbs: &'a [u8]) -> [&'a [u8]; PARTS] {
        if !self.fits(tbs) {
            *self = Self::find(tbs).unwrap_or_default();
        }
        let [front, seq, epoch, realm, topic] = self.ends;
        let tail = PUBLISHER + if self.is_sealed { SEAL } else { 0 };
        let body = tbs.len().saturating_sub(tail + DATE).max(topic);
        let rest = tbs.len().saturating_sub(DATE).max(body);
        let (mut parts, mut start) = ([&[][..]; PARTS], 0);
        let ends = [front, seq, epoch, realm, topic, body, rest, tbs.len()];
        for (part, end) in parts.iter_mut().zip(ends) {
            (*part, start) = (tbs.get(start..end).unwrap_or_default(), end);
        }
        parts
    }

    /// Whether the realm and the body are where they were. A payload can contain the body's key,
    /// so the heads must agree too.
    #[inline]
    fn fits(&self, tbs: &[u8]) -> bool {
        let [.., epoch, realm, topic] = self.ends;
        let front = tbs.get(..topic).unwrap_or_default();
        let has_body = match self.is_sealed {
            true => front.ends_with(b"sealed"),
            false => front.ends_with(b"payload"),
        };
        has_body
            && matches!(front.get(epoch + 1..), Some(key) if key.starts_with(b"realm"))
            && heads(tbs, realm) == Some(self.heads)
    }

    fn find(tbs: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(tbs)?;
        let at = |value: &Strict<'_>| tbs.len() - value.len();
        fields.value("alg")?.unchecked_text()?;
        fields.optional("one", Strict::uint)?;
        let (front, seq) = fields.required("seq", |value| {
            let front = at(value);
            value.uint().map(|_| (front, at(value)))
        })?;
        let epoch = fields.optional("epoch", |value| value.uint().map(|_| at(value)))?;
        let realm = fields.required("realm", |value| value.bytes().map(|_| at(value)))?;
        let topic = fields.required("topic", |value| value.unchecked_text().map(|_| at(value)))?;
        // The body begins with its key, which is the same in every member.
        let sealed = fields.optional("sealed", |value| Some(at(value)))?;
        let body = sealed.or_else(|| {
            fields.optional("ttl_ms", Strict::uint)?;
            fields.required("payload", |value| Some(at(value)))
        });
        let epoch = epoch.unwrap_or(seq);
        Some(Self {
            ends: [front, seq, epoch, realm, body.unwrap_or(topic)],
            heads: heads(tbs, realm)?,
            is_sealed: sealed.is_some(),
        })
    }
}

/// `realm` is the end of that field. The key `topic` follows it, and takes 6 bytes.
#[inline]
fn heads(tbs: &[u8], realm: usize) -> Option<Heads> {
    Some((*tbs.first()?, *tbs.get(realm + 6..)?.first_chunk()?))
}
