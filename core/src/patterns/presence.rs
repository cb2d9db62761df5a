//! Lets an application watch which members of a realm (a namespace of topics) are connected, for
//! example to show which devices are online.
//!
//! A [`View`] asks every station of its [`Client`](crate::Client), and follows their answers
//! whether or not the application takes the changes. The drivers' `presence` returns a handle to
//! one. Nothing here is signed, so it is only what the stations claim. Their
//! [rules](crate::AccessRules::presence) say who may ask.
//!
//! ```no_run
//! # use tidings::{Client, Now, RealmId, Refusal, presence::Change};
//! # fn f(client: &mut Client, now: Now) -> Result<(), Refusal> {
//! let members = client.open_presence(now, RealmId::of_name("demo"))?;
//! // Later, after `Ready::Presence`:
//! while let Some(change) = client.poll_presence(members) {
//!     if let Change::Set(member) = change {
//!         println!("{:?} is {}", member.name, member.state);
//!     }
//! }
//! # Ok(()) }
//! ```

mod members;
mod source;
mod types;
mod view;

pub(crate) use self::source::Reach;
pub use self::types::{Activity, Change, Member, Obstacle, PresenceId, State};
pub use self::view::View;
pub use crate::latest::Status;
pub use crate::wire::Absence;
