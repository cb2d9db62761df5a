//! Derives the [`Doubt`] of a kept (persistent) log from its holes. The log stores it in its state,
//! because a last value can outlast the entry of a hole.

use super::KeptLog;
use super::format::Content;
use crate::WallMs;
use crate::station::logs::doubt::Doubt;
use crate::store::Entry;
use crate::wire::SKEW_MS;

impl KeptLog {
    /// Doubts all present entries if a loss was found since the last call. Call it before an
    /// append, because a publication that arrives after the loss can share the hole's commit.
    #[inline]
    pub(super) fn update_doubt(&mut self, now: WallMs) {
        let (loss, ended) = self.sources.holes.take_news();
        // A drill has no peers, which gives holes although the original has lost nothing.
        if self.is_drill || loss.is_none() && ended.is_none() {
            return;
        }
        // What a peer sends after its own hole is newer, so only another peer's backlog is older.
        let has_others = self.sources.has_several_peers();
        if let Some(loss) = loss {
            let is_overtaken = loss.is_own || loss.ends_now && has_others;
            let newest = Doubt {
                through: self.appends.last(),
                from: loss.from,
                until: now,
                is_own: loss.is_own,
                backlog_until: if is_overtaken { now } else { WallMs::new(0) },
            };
            self.doubt = Some(newest.after(self.doubt));
        }
        if let Some((doubt, ended)) = self.doubt.as_mut().zip(ended).filter(|_| has_others) {
            doubt.backlog_until = doubt.backlog_until.max(ended.min(doubt.until));
        }
    }
}

/// The earliest time at which a peer can have accepted this entry. `None` unless it is backlog.
pub(super) fn backlog_accepted(entry: &Entry) -> Option<WallMs> {
    let content = Content::parse(&entry.bytes).filter(|_| entry.is_backlog())?;
    // An absent peer holds the horizon back. But no station accepts a date beyond the skew.
    let dated = entry.publication().map(|it| it.published_at);
    let earliest = dated.unwrap_or_default().saturating_sub(SKEW_MS);
    Some(content.horizon.max(earliest))
}
