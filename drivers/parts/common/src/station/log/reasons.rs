//! The meanings of what a station logs about its mesh. The log adds the next step to a peer's
//! failure, and `tidings explain` prints the whole table.

/// Each name, its meaning and the next step.
pub const MESH: &[[&str; 3]] = &[
    [
        "not_a_peer",
        "a station that is not listed here tried to join",
        "add it with --peer, or remove this station from its list",
    ],
    [
        "mesh_mismatch",
        "the two stations have different mesh names",
        "give all stations the same --mesh-name",
    ],
    [
        "mesh_unsupported",
        "the other station has no mesh support, or a max_frame below 4096",
        "upgrade that station, or raise its max_frame",
    ],
    [
        "too_many_claims",
        "a peer asked for more topics and filters than the limit allows",
        "raise station.limits.claims_per_peer",
    ],
    [
        "peer_failed",
        "a peer is not connected",
        "explain the reason that comes with it",
    ],
    [
        "peer_reconnecting",
        "the link to a peer has ended, and the station dials again",
        "nothing, unless it lasts",
    ],
    [
        "peer_rules",
        "the result of comparing a peer's access rules has changed",
        "explain the reason, if one comes with it",
    ],
    [
        "no_address",
        "a program added a peer to the core without an address to dial",
        "use the driver's add_peer",
    ],
    [
        "key_in_use",
        "a second station has the key of a connected one, so the peer keeps the first",
        "stop one of the two stations with this key. to try out a backup, start it with --alone",
    ],
    [
        "rules_differ",
        "a peer has other access rules, so a node that one station refuses may use the other",
        "give all stations the same --trust, --admit, --may-publish, --may-subscribe, --presence and --sealed",
    ],
    [
        "rules_unknown",
        "a peer cannot compare its access rules, and cannot enforce permissions",
        "upgrade that station",
    ],
    [
        "misrouted_anycast",
        "a peer sent an anycast that no subscriber here could take",
        "publish it again if it is still needed",
    ],
];
