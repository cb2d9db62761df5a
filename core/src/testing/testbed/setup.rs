//! What a bed starts from.

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use crate::collections::btree::BTreeMap;
use crate::store::Retention;
use crate::{AccessRules, Duration, RealmId, StationConfig, topic};

/// How long `tidings up` keeps a new realm.
const WEEK: Duration = Duration::from_secs(7 * 24 * 3600);

/// The stations and the realm of a [`Testbed`](super::Testbed).
///
/// ```
/// use tidings::Duration;
/// use tidings::testbed::{Setup, Testbed};
///
/// let setup = Setup::private("demo/acme").stations(2).keep("demo", Duration::from_secs(3600));
/// let mut bed = Testbed::new(setup);
/// let desk = bed.invite("desk");
/// bed.cut((desk, bed.station(1)));
/// ```
#[must_use = "pass the setup to `Testbed::new`"]
pub struct Setup {
    pub(super) group: Option<String>,
    pub(super) stations: usize,
    pub(super) kept: BTreeMap<RealmId, Retention>,
    pub(super) page_entries: Option<u64>,
    pub(super) has_tls: bool,
    pub(super) rules: AccessRules,
    pub(super) configure: Box<dyn Fn(StationConfig) -> StationConfig + Send>,
}

impl Setup {
    /// One station that admits everybody and keeps no history, like `tidings station`.
    pub fn open() -> Self {
        Self {
            group: None,
            stations: 1,
            kept: BTreeMap::new(),
            page_entries: None,
            has_tls: false,
            rules: AccessRules::default(),
            configure: Box::new(|config| config),
        }
    }

    /// One station with a private realm, like `tidings up --group GROUP`.
    ///
    /// In a group such as `demo/acme`, the first segment names the realm, and the second the
    /// organisation. The station admits only the realm's members, and keeps their facts for seven
    /// days. Every topic under the group is sealed. The realm's other topics are not, as with
    /// `--sealed 'GROUP/**'`, so members have `REALM/**` in their setting
    /// [`unsealed`](crate::ClientConfig::unsealed). If the [rules](Self::rules) seal `REALM/**`, as
    /// those of a new folder do, members refuse to publish outside the group.
    ///
    /// # Panics
    /// The group is no topic of at least two segments.
    #[track_caller]
    pub fn private(group: &str) -> Self {
        let segments = group.split_once('/');
        let Some((realm, _)) = segments.filter(|_| topic::check_topic(group).is_ok()) else {
            panic!("{group:?} is no group; write at least two segments, such as demo/acme");
        };
        let mut setup = Self::open().keep(realm, WEEK);
        setup.group = Some(group.into());
        setup
    }

    /// Runs this many stations as a mesh. Every node dials all of them.
    ///
    /// # Panics
    /// `count` is not from 1 to 16.
    #[track_caller]
    pub fn stations(mut self, count: usize) -> Self {
        assert!((1..=16).contains(&count), "a bed has 1 to 16 stations");
        self.stations = count;
        self
    }

    /// Makes the stations keep the history of a realm, such as `demo`, for this long.
    pub fn keep(mut self, realm: &str, age: Duration) -> Self {
        let retention = Retention {
            age,
            ..Retention::default()
        };
        self.kept.insert(RealmId::of_name(realm), retention);
        self
    }

    /// Makes the stations' stores examine at most this many entries for one request.
    #[doc(hidden)]
    pub fn page_entries(mut self, count: u64) -> Self {
        self.page_entries = Some(count.max(1));
        self
    }

    /// Gives the stations rules, such as permissions. For a private realm, the bed adds the
    /// realm's key and its admission.
    pub fn rules(mut self, rules: AccessRules) -> Self {
        self.rules = rules;
        self
    }

    /// Changes the settings of each station at each of its starts, such as its limits. This
    /// replaces an earlier call.
    pub fn configure(
        mut self,
        change: impl Fn(StationConfig) -> StationConfig + Send + 'static,
    ) -> Self {
        self.configure = Box::new(change);
        self
    }

    /// Secures every link with real TLS. This needs the feature `tls-aws-lc`. By default, the links
    /// are plain, and only the protocol's own handshake proves the keys.
    #[cfg(feature = "tls-aws-lc")]
    pub fn tls(mut self) -> Self {
        self.has_tls = true;
        self
    }
}

impl fmt::Debug for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setup")
            .field("group", &self.group)
            .field("stations", &self.stations)
            .field("kept", &self.kept)
            .field("has_tls", &self.has_tls)
            .finish_non_exhaustive()
    }
}
