//! Adds to `tidings explain` the flags and settings that help with a code. The core's own advice
//! cannot name them, because it does not know the command.

use tidings::code::CodeInfo;

/// What a user of the command can change about `code`.
pub(super) fn remedy(code: &CodeInfo) -> Option<&'static str> {
    Some(match (code.set, code.text) {
        ("CloseReason", "liveness_lost") => {
            "a longer --probe at both ends tolerates longer silences"
        }
        ("HandshakeRefusal", "full") => "raise station.limits.links",
        ("SubscribeRefusal", "too_many_realms") => {
            "raise station.limits.subscribed_realms, or list the realm in station.pin"
        }
        ("SubscribeRefusal", "too_many_subscriptions") => {
            "raise station.limits.subscriptions_per_link or subscribers_per_topic"
        }
        ("SubscribeRefusal", "too_many_filters") => "raise station.limits.filters_per_link",
        ("SubscribeRefusal", "not_allowed") => {
            "give a --key that the station's --admit allows; tidings realm admit adds a member"
        }
        ("PublishRefusal", "not_allowed") => {
            "give a --key that the station's --admit allows; tidings realm admit adds a member"
        }
        ("SubscribeRefusal", "not_permitted") => {
            "subscribe inside one filter that the station's --may-subscribe gives to this --key; if the realm has moved to a relay, put that into stations; tidings who needs its --presence"
        }
        ("PublishRefusal", "not_permitted") => {
            "give a --key that the station's --may-publish allows on this topic; if the realm has moved to a relay, put that into stations"
        }
        ("PublishRefusal", "not_sealed") => {
            "publish inside your group, with --keys or with --group and --grant; to send plaintext, narrow the station's sealed, and give the node --unsealed or node.unsealed"
        }
        ("PublishRefusal", "expired") => "check the clocks, or raise pub --ttl",
        ("PublishRefusal", "window_full") => "raise station.limits.publish_window",
        ("PublishRefusal", "dedup_full") => {
            "raise station.limits.dedup_entries, or shorten pub --ttl"
        }
        ("PublishRefusal", "too_large") => "raise max_frame and station.limits.publication_bytes",
        ("PublishRefusal", "topics_full") => "raise station.limits.topics",
        ("PublishRefusal", "queue_full") => {
            "start more workers, or raise station.limits.ones_per_link"
        }
        ("PublishRefusal", "not_stored") => {
            "make room in the --data folder, or raise the limit that the station's log names"
        }
        ("OutcomeCode", "no_subscriber") => {
            "start tidings sub first, or store the realm with station --keep"
        }
        ("OutcomeCode", "unknown") => "pub --wait resends for longer",
        ("ResumeCode", "expired") => "station --keep covers restarts and long absences",
        ("SkipReason", "overrun") => "raise station --ring, or store the realm with --keep",
        ("SkipReason", "expired") => "raise pub --ttl, or store the realm with station --keep",
        ("SkipReason", "too_large") => "raise node.max_frame",
        ("SkipReason", "budget") => "raise station.limits.ring_bytes",
        ("NoticeCode", "interrupted") => "a second --station bridges the outage of one",
        ("NoticeCode", "gap") => "station --keep and sub --resume prevent most gaps",
        ("NoticeCode", "skipped") => "raise node.order_timeout if the facts arrive late",
        ("NoticeCode", "two_counters") => "give each pub a --key of its own",
        ("NoticeCode", "conflict") => {
            "give each pub a --key of its own, and keep the key's --epochs file"
        }
        ("NoticeCode", "source_refused") => {
            "check sub --from; tidings realm admit adds a member, and tidings org delegate a delegate"
        }
        ("NoticeCode", "last_refused") => "station --may-publish limits who writes a topic",
        ("NoticeCode", "lagged") => "raise node.limits.queue_capacity",
        ("GapReason", "lost") => "station --keep and sub --resume prevent most gaps",
        ("GapReason", "expired") => "store the realm for longer with station --keep REALM=AGE",
        ("GapReason", "station_skipped") => "raise station --ring, or store the realm with --keep",
        ("GapReason", "damaged") => "tidings data check names the damaged entries",
        ("GapReason", "restored") => {
            "sub --last and views get this gap until each value is written again. to move a station without a gap, stop it and move its folder"
        }
        ("GapReason", "aged_out") => {
            "station --keep-last FILTER keeps last values beyond the log's age. on a backbone, publish them again within that age"
        }
        ("GapReason", "peer_interrupted") => {
            "give the stations the same --keep, or raise station.limits.peer_ring_items. sub --last and views get this gap until each value is written again"
        }
        ("DropReason", "bytes_full") => "raise node.limits.held_bytes",
        ("DropReason", "dedup_full") => "raise node.limits.dedup_entries",
        ("DropReason", "lanes_full") => "raise node.limits.lanes",
        ("DropReason", "lookups_full") => "raise node.limits.sources.lookups_per_window",
        ("DropReason", "verify_full") => "raise node.limits.pending_verifications",
        ("DropReason", "hold_full") => "raise node.limits.sources.held_per_key",
        ("DropReason", "verdicts_full") => "raise node.limits.sources.max_publishers",
        ("ObjectFault", "source_refused") => "check sub --from",
        ("ObjectFault", "clear_refused") => "publish with --keys, or with --group and --grant",
        ("UnopenedReason", "no_group") => "subscribe with --keys, or with --group and --grant",
        ("UnopenedReason", "unknown_period") => "give pub and sub the same --keys or --group",
        ("UnopenedReason", "not_authorized") => {
            "renew --grant with tidings org grant, or tidings realm grant for a restricted group"
        }
        ("UnopenedReason", "not_a_member") => {
            "run tidings realm admit, or tidings distributor restore"
        }
        ("UnopenedReason", "no_distributor") => {
            "start tidings distributor run, and compare its clock with that of this host"
        }
        ("SourceRefusal", "not_found") => "run tidings realm admit",
        ("SourceRefusal", "not_listed") => "check the ids or the name in sub --from",
        ("SourceRefusal", "not_delegated") => "run tidings org delegate",
        ("SourceRefusal", "expired") => "keep tidings record renew --every 1m running",
        ("SourceRefusal", "untrusted_signer") => "check --trust",
        ("RecordRefusal", "untrusted_signer") => "check the station's --trust",
        ("RecordRefusal", "store_full") => "raise station.limits.record_bytes",
        ("RecordRefusal", "not_stored") => {
            "make room in the --data folder before the station restarts"
        }
        _ => return None,
    })
}
