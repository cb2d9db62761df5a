//! What each metric means, for its HELP line and for `tidings explain`.

/// The meaning of a metric, named without `tidings_` and `_total`.
pub(crate) fn meaning(name: &str) -> Option<&'static str> {
    Some(match name {
        "accepting" => "1 unless the station is stopping or has lost its backbone",
        "admitted" => "Publications that were verified and accepted",
        "backbone_invalid_entries" => {
            "Entries of the backbone that did not verify and were reported as a gap"
        }
        "backbone_outages" => "Times that a realm's stream became unavailable",
        "backbone_resets" => "Times that a realm's stream was replaced or rolled back",
        "batch_signed" => "Accepted publications that had a batch signature",
        "build_info" => "1, with the version of the station as a label",
        "clock_jumps" => "Times that the host was suspended or its wall clock was changed",
        "dead_letters" => "Anycast publications that reached no worker",
        "dead_letters_discarded" => "Dead letters that left the queue unread",
        "dead_letters_misrouted_anycast" => {
            "Anycast publications from peers that no worker here could take"
        }
        "dead_letters_no_subscriber" => {
            "Publications that had no subscriber, including those that a peer sent here"
        }
        "dead_letters_unknown_frame" => {
            "Dead letters for frames of a type that this version does not know"
        }
        "dedup_full" => "Publications refused because the deduplication table was full",
        "events" => "Publications sent to subscribers",
        "faults" => "Invalid and duplicate publications",
        "flushes" => "Batches of frames that were handed to links for writing",
        "grants_ending" => "Grants in the last quarter of their life that have no successor",
        "jobs_returned" => "Jobs that went back to their senders because all workers were busy",
        "jobs_unconfirmed" => "Jobs whose offer got no answer, so that they may not have run",
        "kept_bytes" => "The size of the realm's store",
        "kept_commit_seconds" => "Time that the commits to the realm's store took",
        "kept_commits" => "Commits that stored entries",
        "kept_damaged_reads" => "Reads of the realm's store that met damage",
        "kept_evicted" => "Entries that the size limit removed before their age",
        "kept_failed_reads" => "Reads of the realm's store that the disk failed",
        "kept_full" => "1 while the realm refuses publications because of its size",
        "kept_oldest_seconds" => "The age of the realm's oldest entry",
        "kept_value_bytes" => "The room that the values of keep_last take",
        "kept_value_capacity_bytes" => "The room beyond which keep_last refuses new topics",
        "kept_values" => "Topics that have a value under keep_last",
        "kept_writable" => "1 unless the last commit to the realm's store failed",
        "key_mismatches" => "Links whose peer used different keys for TLS and for the handshake",
        "lingers_cut" => "Filters whose recording for absent subscribers ended early",
        "links_failed" => "Links that ended with a protocol error or a timeout",
        "links_refused" => "Links refused because the limit of links was reached",
        "max_lag" => "Publications of one topic that its slowest subscriber has not been sent",
        "not_admitted" => "Requests that admission, permissions or the rules for sealing refuse",
        "peer_backlog" => "Publications that wait to be sent to the peer",
        "peer_backlog_capacity" => "The backlog at which the peer's ring overflows",
        "peer_claims_dropped" => "Topics and filters of peers that were refused at claims_per_peer",
        "peer_connected" => "1 if the peer is connected",
        "peer_events_received" => "Publications received from peers",
        "peer_events_sent" => "Publications sent to peers",
        "peer_backlog_bytes" => "The size of the publications that wait to be sent to a peer",
        "peer_backlog_capacity_bytes" => "The size at which a peer's backlog causes a gap",
        "peer_rules_differ" => "Whether a connected peer has other access rules than this station",
        "peer_holes" => "Gaps reported to subscribers because a peer's publications may be missing",
        "publications_refused" => "Publications that the station refused, apart from returned jobs",
        "realm_failing" => "1 if the renewal fails, or the distributor of tidings up does",
        "readers_cut_off" => "Subscribers that publishers stopped waiting for",
        "reads_later" => "Long frames that waited for the read budget",
        "received_bytes" => "Bytes read from all links",
        "record_lookups" => "Lookups of members, organisations and distributors",
        "record_holes" => "Unreadable messages in the backbone's record streams",
        "records_accepted" => "New or renewed records that took effect",
        "records_refused" => "Records that were invalid, outdated or over a limit",
        "records_rewritten" => "Records that the backbone had lost and the station wrote back",
        "records_writable" => "1 unless the last write to the record store failed",
        "rejected_connections" => "Failed TLS handshakes and connections rejected at a limit",
        "replayed" => "Publications replayed to returning subscribers",
        "resumed" => "Subscriptions that resumed without a gap",
        "resumes_expired" => {
            "Subscriptions that resumed with a gap, because their position was no longer covered"
        }
        "ring_warnings" => {
            "Times that a subscriber came close to losing publications from a topic's ring"
        }
        "rings_gave_up_budget" => "Publications that left a ring because ring_bytes was reached",
        "rings_gave_up_expired" => "Publications that left a ring because they had expired",
        "rings_gave_up_overrun" => "Publications that left a ring because ring_items was reached",
        "sent_bytes" => "Bytes written to all links",
        "skipped" => "Publications reported to subscribers as lost",
        "skips" => "Losses reported to subscribers",
        "stray_pongs" => "Keepalive answers that matched no open probe",
        "subscriptions_refused" => "Subscriptions that the station refused, for any reason",
        "table_bytes" => "Memory used by the table",
        "table_capacity" => "The limit of the table",
        "table_used" => "The part of the table's capacity that is in use",
        "topics_evicted" => "Topics whose ring was removed to make room for another",
        "topics_refused" => {
            "Times that a topic got no ring because the limit of topics was reached"
        }
        "turned_back" => {
            "Batch-signed publications returned for single signatures, which a subscriber needs"
        }
        "unknown_frames" => "Ignored frames of a type that this version does not know",
        "uptime_seconds" => "Time since the station started",
        _ => return None,
    })
}
