//! Signs passes with an inviter's invitation.
//!
//! A *pass* lets a node that is no member, such as a visitor's browser, read some topics for a
//! short time. An *inviter* is a member that may sign passes within its filters. It is typically a
//! web server, so its own invitation is called `site` here.

use std::time::Duration;

use tidings::internal::invitation::Invitation;
use tidings::pass::{PassDraft, names_presence};
use tidings::record::Inviter;
use tidings::{NodeId, RealmId, WallMs};

use crate::formats::{FileError, realm};
use crate::{Clock, secrets};

/// What [`invite`] puts into a [pass](tidings::pass).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PassOptions {
    /// The 1 to 16 filters within which the holder may read. Pass a user's text through
    /// [`segment`](tidings::pass::segment) before it becomes part of one.
    pub read: Vec<String>,
    /// What the site calls the holder: any text of up to 256 bytes.
    pub name: Option<String>,
    /// The holder gets no history from before this time.
    pub since: Option<WallMs>,
    /// How long the pass lasts, at most 24 hours. Default: 15 minutes.
    pub life: Option<Duration>,
}

impl PassOptions {
    /// Creates the options of a pass with these filters.
    pub fn new(read: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            read: read.into_iter().map(Into::into).collect(),
            name: None,
            since: None,
            life: None,
        }
    }
}

/// Returns an invitation with which `node` can read, and do nothing else. `site` is the output of
/// `tidings invite --inviter FILTER --json`. The call needs no link and stores nothing.
///
/// # Errors
/// `site` is no inviter's invitation, a filter is not within its filters, or an option is outside
/// its limits.
pub fn invite(site: &str, node: NodeId, options: &PassOptions) -> Result<String, FileError> {
    let signed = sign(site, node, options, Clock::start().now().wall);
    signed.map_err(|why| FileError::new(secrets::hide(&format!("cannot sign a pass: {why}"))))
}

fn sign(site: &str, node: NodeId, options: &PassOptions, now: WallMs) -> Result<String, String> {
    let site =
        Invitation::parse(site).map_err(|why| format!("check the site's invitation: {why}"))?;
    let inviter = Inviter::new(site.group.clone(), site.inviter.clone());
    let (inviter, key) = inviter.zip(site.key()).ok_or(
        "this invitation is no inviter's. make one with tidings invite DIR NAME --inviter FILTER --json",
    )?;
    let realm = RealmId::of_name(realm::name(None, &site.group));
    let is_allowed = |filter| inviter.covers(filter) || names_presence(filter, realm);
    if let Some(filter) = options.read.iter().find(|filter| !is_allowed(filter)) {
        let own = inviter.filters();
        return Err(format!(
            "{filter:?} is no valid filter within the inviter's {own:?}. choose a narrower one"
        ));
    }
    let mut draft = PassDraft::new(realm, node, options.read.clone(), now);
    (draft.name, draft.since) = (options.name.clone(), options.since);
    if let Some(life) = options.life {
        draft.expires_at = now.saturating_add(life.as_millis().try_into().unwrap_or(u64::MAX));
    }
    let pass = draft.sign(&key).map_err(|error| error.to_string())?;
    Ok(site.for_holder(&pass))
}
