//! A *term*: the record of when a node was a member, and under which name (WIRE.md section 12.4).
//!
//! Subscribers use it to check that a publisher was a member at the date of a publication, even if
//! it has left since.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use super::Inviter;
use crate::code::SourceRefusal;
use crate::wire::SKEW_MS;
use crate::{NodeId, WallMs, topic};

/// The most spans in a term.
pub(super) const MAX_SPANS: usize = 128;

/// The realm key's statement about a node's past and present memberships.
///
/// It outlasts the membership, so that a reader can judge a fact by its date. An issuer changes
/// it through a [`TermDraft`](super::TermDraft).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Term {
    /// The present or former member.
    pub node: NodeId,
    /// The name under which the node was invited. Other nodes may have had the same name.
    ///
    /// It has 1 to 128 bytes. It contains no control characters, and no ASCII other than letters,
    /// digits and `-_.@`. It does not begin with one of those four.
    pub name: Option<String>,
    /// Whether the issuer renews the node's membership. It does not for a guest or a revoked node.
    pub lasting: bool,
    /// Up to 128 periods of membership, in ascending order. None is empty or touches another.
    ///
    /// The span of a present member ends when its member record expires.
    pub spans: Vec<Range<WallMs>>,
    /// The time from which a thief may have had the node's key. No span ends later.
    pub stolen_at: Option<WallMs>,
    /// What the node may pass on during its present membership.
    pub inviter: Option<Inviter>,
}

impl Term {
    /// Creates the term of a node that has never been a member.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            name: None,
            lasting: false,
            spans: Vec::new(),
            stolen_at: None,
            inviter: None,
        }
    }

    /// When the node left, if this term was signed at `signed_at`. `None` if it was still a member.
    pub fn left_at(&self, signed_at: WallMs) -> Option<WallMs> {
        let end = self.spans.last()?.end;
        (!self.lasting && end <= signed_at).then_some(end)
    }

    /// Checks that the node was a member at `date`, give or take five minutes. That allowance does
    /// not extend past a theft.
    ///
    /// # Errors
    /// `Stolen` or `OutsideTerm`.
    pub fn check(&self, date: WallMs) -> Result<(), SourceRefusal> {
        if self.stolen_at.is_some_and(|at| at <= date) {
            return Err(SourceRefusal::Stolen);
        }
        let covers = |span: &Range<WallMs>| {
            span.start <= date.saturating_add(SKEW_MS) && date <= span.end.saturating_add(SKEW_MS)
        };
        // A live stream needs the last span.
        match self.spans.iter().rev().any(covers) {
            true => Ok(()),
            false => Err(SourceRefusal::OutsideTerm),
        }
    }

    /// Whether a term can carry this [`name`](Self::name).
    pub fn is_name(name: &str) -> bool {
        topic::is_member_name(name)
    }

    /// The end of the last span.
    pub(super) fn end(&self) -> Option<WallMs> {
        self.spans.last().map(|span| span.end)
    }

    /// Whether the fields keep the rules that their documentation states.
    pub(super) fn is_valid(&self) -> bool {
        let ends = self.spans.iter().flat_map(|span| [span.start, span.end]);
        self.name.as_deref().is_none_or(Self::is_name)
            && self.spans.len() <= MAX_SPANS
            && ends.is_sorted_by(|earlier, later| earlier < later)
            && (self.stolen_at).is_none_or(|at| !self.lasting && self.end() <= Some(at))
    }
}
