//! The names of the bed's hosts, and of the links between them.

/// The port of the first station. The others follow.
const FIRST_PORT: u16 = 7400;

/// Names a node or a station of one [`Testbed`](super::Testbed).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Host(pub(super) usize);

impl Host {
    /// The port of a station. The stations are the first hosts, and number at most 16.
    pub(super) fn port(self) -> u16 {
        FIRST_PORT + self.0 as u16
    }

    pub(super) fn at_port(port: u16) -> Option<Self> {
        Some(Self(port.checked_sub(FIRST_PORT)?.into()))
    }
}

/// The links that a fault affects.
///
/// Pass a [`Host`] for all of its links, as in `bed.cut(desk)`. Pass a pair for the link between
/// those two, as in `bed.cut((desk, bed.station(1)))`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Links(Host, Option<Host>);

impl Links {
    pub(super) fn contains(self, a: Host, b: Host) -> bool {
        let leads = |from, to| self.0 == from && self.1.is_none_or(|other| other == to);
        leads(a, b) || leads(b, a)
    }

    /// Whether these links include all of `other`.
    pub(super) fn covers(self, other: Self) -> bool {
        other.1.map_or(self == other, |b| self.contains(other.0, b))
    }

    pub(super) fn hosts(self) -> (Host, Option<Host>) {
        (self.0, self.1)
    }
}

impl From<Host> for Links {
    fn from(host: Host) -> Self {
        Self(host, None)
    }
}

impl From<(Host, Host)> for Links {
    fn from((a, b): (Host, Host)) -> Self {
        Self(a, Some(b))
    }
}
