//! The texts of `tidings explain` for the names that have no code in the core's tables, such as
//! reasons in a station's log or the causes of a failed call.

use tidings::LinkError;
use tidings::wire::cbor::CborFault;
use tidings_common::station::log::MESH;

/// A name, its meaning and the next step.
pub(super) type Row = [&'static str; 3];

/// Each set with its heading.
const SETS: [(&str, &[Row]); 11] = [
    (
        "what a signed export has besides facts and notices",
        EXPORTS,
    ),
    ("what a station logs about its mesh", MESH),
    ("what a station logs about its input and storage", STATION),
    ("why a connection was not established", CONNECTIONS),
    ("what a distributor counts", PULLS),
    ("why facts are delayed", DELAYS),
    ("what an outbox in flash reports", FLASH),
    ("why a call failed", CALLS),
    ("why a node's own publish call fails", PUBLISHING),
    ("why a member is offline", ABSENCES),
    ("why a node gets no list of members", PRESENCE),
];

/// Every name, with the heading of its set.
pub(super) fn all() -> impl Iterator<Item = (&'static str, Row)> {
    let cbor = CborFault::ALL.iter().map(|fault| LinkError::Cbor(*fault));
    let links = LinkError::PLAIN.iter().copied().chain(cbor).map(|error| {
        let [means, advice] = error.explain();
        (
            "the local cause of a closed link",
            [error.text(), means, advice],
        )
    });
    let sets = SETS.into_iter();
    links.chain(sets.flat_map(|(heading, rows)| rows.iter().map(move |row| (heading, *row))))
}

const EXPORTS: &[Row] = &[
    [
        "term",
        "the realm key's record of a publisher's name and of when it was a member; it is no loss",
        "keep the line, because tidings verify --from invited needs it",
    ],
    [
        "signed_tally",
        "a publisher's signed list of the facts that it has sent; it is no loss",
        "keep the line, because tidings verify finds missing facts with it",
    ],
];

const DELAYS: &[Row] = &[
    [
        "no_station",
        "no station is connected, so the node cannot ask for keys",
        "check the network and the stations",
    ],
    [
        "wrong_clock",
        "this host's clock is more than five minutes from the station's, so it gets no keys",
        "set the clock that is wrong",
    ],
];

const FLASH: &[Row] = &[
    [
        "ttl_passed",
        "the fact's time to live has passed, so it is lost",
        "give facts a longer time to live, or set the clock before you submit them",
    ],
    [
        "damaged",
        "the fact's record is damaged, so it is lost",
        "check the flash",
    ],
    [
        "other_node",
        "another key has stored the fact",
        "restore that key, or discard the fact",
    ],
    [
        "other_version",
        "later firmware has stored the fact",
        "update again, or discard the fact",
    ],
    [
        "max_len",
        "firmware with a greater max_len has stored the fact",
        "raise max_len again, or discard the fact",
    ],
    [
        "too_large",
        "the fact is too long for the station, so later facts go ahead",
        "raise the station's limit and restart the device, or discard the fact",
    ],
    [
        "too_slow",
        "the fact expires before the link can carry it",
        "use a faster link, or discard the fact and publish smaller ones",
    ],
    [
        "expiring",
        "the fact was sent without an answer, and that signature must expire first",
        "wait up to ten minutes",
    ],
    [
        "slot_lost",
        "a slot is damaged or missing, so the signature that it may have had must expire first",
        "wait ten minutes. if that repeats, check that the driver stores every slot",
    ],
    [
        "no_subscriber",
        "nobody has subscribed, and the station does not keep the realm",
        "start a subscriber, or keep the realm",
    ],
    [
        "unanswered",
        "no station has answered for the fact, so it is sent again",
        "check the stations",
    ],
    [
        "cut",
        "the link was lost in the middle of a long fact, so other topics go first",
        "if that repeats, publish smaller facts",
    ],
    [
        "no_group",
        "the node has not joined the group that must seal the fact",
        "join that group again, or discard the fact",
    ],
    [
        "wrong_clock",
        "the device's clock is unset, or more than five minutes from the station's",
        "set the clock",
    ],
    [
        "cannot_sign",
        "the node cannot seal or sign the fact for now",
        "read the text that comes with this code, which names the cause",
    ],
    [
        "store_failed",
        "the store keeps failing a request, which the outbox repeats at least every five minutes",
        "check the flash, and that the store's sizes suit the slots and max_len",
    ],
];

const STATION: &[Row] = &[
    [
        "member_connected",
        "a member has got its first link to this station; beyond 60 changes in 10 s, one line counts the others",
        "nothing",
    ],
    [
        "member_disconnected",
        "the last link of a member has ended; beyond 60 changes in 10 s, one line for each reason counts the others",
        "explain the reason that comes with it",
    ],
    [
        "dead_letter",
        "a publication reached no subscriber, or a frame had an unknown type",
        "explain the reason that comes with it",
    ],
    [
        "unknown_frame",
        "a node or a peer sent a frame type that this version does not know",
        "upgrade this station",
    ],
    [
        "reloaded",
        "the station has taken over the peers and the access rules of its file",
        "nothing",
    ],
    [
        "reload_failed",
        "the file is invalid, so the station keeps its peers and its access rules",
        "run tidings config check, correct the file, and send SIGHUP again",
    ],
    [
        "restart_needed",
        "the file changes a setting that --reload does not cover",
        "restart the station",
    ],
    [
        "sign_singly",
        "a subscriber cannot verify batch signatures, so the publisher signs singly",
        "upgrade the subscribers of that topic",
    ],
    [
        "log_not_writable",
        "a commit to a kept realm failed, so its publications are refused",
        "check the disk of the --data folder. make room there, or lower --keep-bytes",
    ],
    [
        "log_writable",
        "a kept realm can be written again",
        "nothing",
    ],
    [
        "expiry_held",
        "the clock has jumped, or the process was stopped for long, so entries, keys and \
         tombstones do not expire by the new time until it has held for an hour. a full log \
         still removes as many as it needs to have room",
        "check this host's clock. if it is right, do nothing",
    ],
    [
        "many_subscriptions",
        "one node, or the holders of passes with one name, have 1,000 subscriptions to one topic",
        "make that program close its readers. /status lists it under users",
    ],
    [
        "many_calls",
        "one node has over 900 calls open, so its further calls will fail as busy",
        "make that program call less often, or its target answer faster",
    ],
    [
        "log_too_small",
        "at its present rate, a kept realm will reach its size limit before its age",
        "raise --keep-bytes to the size that the warning names, or shorten --keep",
    ],
    [
        "log_evicting",
        "a kept realm has reached its size limit, and removes entries before their age",
        "raise --keep-bytes, limit the publishers with --keep-quota, or add --keep-full refuse",
    ],
    [
        "log_full",
        "a kept realm has 7/8 of its size, so heavy publishers get not_stored, and at its size all",
        "raise --keep-bytes, lower the age, or add --keep-full evict to lose the oldest entries",
    ],
    [
        "kept_values",
        "the values of --keep-last near their limit: a quarter of --keep-bytes, or 500,000 topics",
        "clear unused topics with pub --clear, or raise --keep-bytes",
    ],
    [
        "kept_values_full",
        "the values of --keep-last have no room for a new or larger one, which gets not_stored",
        "clear unused topics with pub --clear, or raise --keep-bytes",
    ],
    [
        "backbone_full",
        "a NATS stream has no room, or only a reserve for light publishers. others get not_stored",
        "raise --keep-bytes, or give JetStream more storage",
    ],
    [
        "quota_used",
        "a publisher has used up its daily bytes, and gets not_stored until midnight UTC",
        "check what that node sends, or raise --keep-quota",
    ],
    [
        "log_not_readable",
        "the disk fails reads of a kept realm, so its readers wait",
        "check the disk of the --data folder",
    ],
    [
        "log_lost_entries",
        "a peer has read entries that this station's log no longer has, so its readers get a gap",
        "resync the readers; a mesh does not copy a station's own part back",
    ],
    [
        "log_damaged",
        "a part of a kept realm is damaged, so its readers get a gap",
        "check the disk of the --data folder",
    ],
    [
        "backbone_unavailable",
        "the station cannot use its NATS streams",
        "check NATS and --backbone",
    ],
    [
        "backbone_available",
        "the station can use its NATS streams again",
        "nothing",
    ],
    [
        "backbone_log_changed",
        "a NATS stream was replaced or rolled back, so subscribers get a gap",
        "check the storage of NATS",
    ],
    [
        "backbone_entry_invalid",
        "a NATS stream has an entry that does not verify",
        "let only stations publish to its subjects",
    ],
];

const CONNECTIONS: &[Row] = &[
    [
        "unknown_host",
        "the station's host name does not resolve, or no name server answers",
        "correct --station, check the name servers, or use an IP address",
    ],
    [
        "connection_refused",
        "nothing listens at the address",
        "start the station, or correct --station or --peer",
    ],
    [
        "unreachable",
        "this host has no route to the address",
        "check the network and the address",
    ],
    [
        "connect_timeout",
        "the address did not answer in time",
        "check the firewall and the address",
    ],
    [
        "connection_rejected",
        "the station turned connections away at a limit",
        "explain the reason that comes with it",
    ],
    [
        "dial_unanswered",
        "the driver did not report the result of a dial within 60 s",
        "call handle_dial_failed in your driver",
    ],
    [
        "tls_required",
        "the station speaks TLS, but the address starts with tcp://",
        "use --station tls://NODEID@HOST:PORT",
    ],
    [
        "not_tls",
        "the other side does not speak TLS, so a captive portal or a proxy may have answered",
        "sign in to the network, or use tcp:// for a station on this host that listens without TLS",
    ],
    [
        "no_raw_key",
        "the other side showed no raw public key where it had to, or does not support ed25519",
        "at a node, check the address and the port. at a station, let the dialler accept ed25519, and offer raw public keys in both directions or in neither (WIRE.md section 8.1)",
    ],
    [
        "wrong_alpn",
        "the other side speaks another protocol over TLS",
        "check the address and the port",
    ],
    [
        "address_handshakes",
        "one address has too many handshakes under way",
        "raise station.connection_limits.handshakes_per_address",
    ],
    [
        "address_links",
        "one address has too many connections",
        "raise station.connection_limits.links_per_address",
    ],
    [
        "handshakes",
        "too many handshakes are under way",
        "raise station.connection_limits.handshakes",
    ],
    [
        "links",
        "the station has too many connections",
        "raise station.limits.links, or add a station",
    ],
];

const PULLS: &[Row] = &[
    [
        "would_refuse",
        "a member with only the organisation's grant got keys under a --counting prefix",
        "give it a grant with tidings realm grant before you change to --refusing",
    ],
    [
        "unknown_group",
        "a pull was malformed, or named a group of another organisation",
        "check the member's --group",
    ],
];

const CALLS: &[Row] = &[
    [
        "failed",
        "the procedure ran and returned an error, or dropped the request",
        "see the error's text",
    ],
    [
        "no_responder",
        "the target is not connected, or does not serve the procedure",
        "start the target, and check its node id",
    ],
    [
        "busy",
        "this node or the target has too many open calls or services",
        "retry later",
    ],
    [
        "no_station",
        "no connected station supports calls",
        "wait for a link, or upgrade the station",
    ],
    [
        "publish_refused",
        "a station refused to forward the request",
        "explain the reason that comes with it",
    ],
    [
        "subscribe_refused",
        "a station refused to pass call messages to this node",
        "explain the reason that comes with it",
    ],
    [
        "timed_out",
        "no reply arrived in time, but the procedure may have run",
        "retry only if a second run does no harm",
    ],
    [
        "call_answers_lost",
        "a target's count of the copies of its replies that it could not deliver",
        "check the caller's link, or raise station.limits.ones_per_link",
    ],
    [
        "bad_reply",
        "the target sent an invalid answer, or kept changing its key",
        "check that only one process serves under its key",
    ],
];

const ABSENCES: &[Row] = &[
    [
        "closed",
        "the member closed its last link on purpose",
        "start its program, if that should be running",
    ],
    [
        "lost",
        "its connection broke, as when its process is killed",
        "check the member's log and its supervisor",
    ],
    [
        "timed_out",
        "it stopped answering the station's probes",
        "check its power and its network",
    ],
    [
        "dropped",
        "the station ended its link",
        "look for the cause in the station's log",
    ],
    [
        "not_seen",
        "it has not connected since the station started, or since its invitation",
        "check the device, and whether it uses a station that you have not asked",
    ],
    [
        "not_listed",
        "the folder has its membership, but no station that answers does",
        "start tidings up, which sends memberships to the stations",
    ],
    [
        "lapsed",
        "its membership was not renewed in time",
        "run tidings invite DIR --renew NAME",
    ],
];

const PRESENCE: &[Row] = &[
    [
        "not_supported",
        "the station cannot say who is connected",
        "use a station with the capability `presence`",
    ],
    [
        "too_many_members",
        "the station lists more members than this node may hold",
        "raise node.limits.lanes",
    ],
];

const PUBLISHING: &[Row] = &[
    [
        "would_block",
        "the node has no room for another publication yet",
        "let it write its output, and publish again",
    ],
    [
        "epoch_not_kept",
        "the next epoch has not been stored, so a restart could reuse numbers",
        "make the epoch file writable, or name another with --epochs",
    ],
];
