"""Every constant of the wire and of the machines the models believe in.

The models read these attributes each time they need one, so `check.py --sabotage` can change one at a time and see
whether some vector notices. Nothing else in this folder may hold a number of the specification.
"""


class K:
    # Section 1: framing.
    handshake_frame_max = 4096
    max_frame_low = 512
    max_frame_high = 0xFFFFFF
    frame_timeout_ms = 30_000

    # Section 2: the CBOR rule.
    max_items = 131_072
    max_depth = 64
    int_low = -(2**63)
    int_high = 2**63 - 1
    number_high = 2**53 - 1

    # Section 4: ids.
    realm_name_max = 255
    node_id_label = b"TIDINGS-NODE-ID-V1"
    key_id_label = b"TIDINGS-KEY-ID-V1"
    profile = "ed25519"
    alg = "Ed25519"
    id_bytes = 32
    key_bytes = 32
    signature_bytes = 64

    # Section 5: signed objects.
    label_end = b"\x00"
    publication_label = b"TIDINGS-PUBLICATION-V1"
    connect_label = b"TIDINGS-CONNECT-PROOF-V1"
    hello_label = b"TIDINGS-HELLO-PROOF-V1"
    record_label = b"TIDINGS-RECORD-V1"
    request_label = b"TIDINGS-REQUEST-V1"
    reply_label = b"TIDINGS-REPLY-V1"
    shared_context_label = b"TIDINGS-SHARED-CONTEXT-V1"
    shared_key_label = b"TIDINGS-SHARED-KEY-V1"
    grant_label = b"TIDINGS-GRANT-V1"
    pass_label = b"TIDINGS-PASS-V1"
    object_hash = "sha384"

    # Section 6: publications.
    publication_hash = "sha384"
    seq_low = 1
    epoch_low = 1
    ttl_default_ms = 600_000
    ttl_max_ms = 3_600_000
    skew_ms = 300_000
    ct_min = 16
    seal_nonce_bytes = 12
    seal_key_id_bytes = 8
    seal_schemes = (1, 2)

    # Section 6.1: the event seal.
    seal_scheme = 2
    seal_period_key_bytes = 32
    seal_subkey_bytes = 32
    seal_entropy_bytes = 32
    seal_tag_bytes = 16
    seal_kdf_hash = "sha384"
    seal_nonce_hash = "sha256"
    seal_key_label = b"TIDINGS-EVENT-KEY-V1"
    seal_aad_label = b"TIDINGS-EVENT-AAD-V1"
    seal_no_epoch = 0

    # Section 6.2: groups and key periods.
    keys_accept_ms = 3_900_000
    keys_rotation_low = 60_000
    keys_rotation_high = 86_400_000
    keys_backoff_usual_ms = 300_000
    keys_most = 2
    key_history_periods = 256
    permissions_records_bit = 8
    permissions_rules_bit = 512
    keys_window = 3
    keys_shortest_part = 30
    keys_backoff_ms = 1_000
    keys_patience_ms = 15_000
    keys_remembered_ms = 3_900_000
    keys_per_publisher = 3
    keys_id_bytes = 8
    keys_secret_bytes = 32
    keys_policies = "off preferred required"

    # Section 7: topics.
    topic_max = 512
    topic_segments = 16
    name_segments = 5
    name_version_high = 4_294_967_295

    # Section 8: handshake.
    version = 1
    version_high = 255
    nonce_bytes = 32
    mesh_bytes = 32
    transcript_hash = "sha384"
    exporter_label = "EXPORTER-tidings-v1"

    # Section 9: frames.
    run_bytes = 8
    probe_bytes = 16
    peer_bytes = 32
    detail_max = 256
    interest_bytes = 16
    id_low = 1
    flow_control = 1
    batch = 4
    resend = 64
    workers = 262_144
    jobs = 4_194_304
    jobs_hold_ms = 2000
    jobs_answer_ms = 3000
    jobs_take_ms = 1000
    credit = 128
    history = 256
    credit_active_ms = 10_000
    history_restored_peer = b"\xff" * 32
    mesh_label = b"TIDINGS-MESH-ID-V1"
    mesh_accepted_bytes = 512
    mesh_outstanding_peers = 8
    mesh_answer_ms = 1000
    mesh_sync_ms = 5000
    mesh_hole_ms = 120_000
    mesh_retention_ms = 120_000
    subscribe_answer_ms = 30_000
    publish_answer_ms = 30_000
    stream_silence_ms = 30_000

    # Section 11: committed positions.
    untold_ranges = 16
    untold_low = 1
    untold_apart = 2
    positions_expiry_bytes = 8

    # Sections 6.5 to 6.7: what a subscriber remembers.
    sequences_epochs = 64
    sequences_owed_ms = 300_000
    sequences_brief_ms = 600_000
    sequences_brief_seq = 1
    sequences_recent_share = 4
    sequences_digests = 4096
    sequences_ranges_share = 2
    sequences_untold_share = 2

    # Links: liveness, redial.
    probe_misses = 2
    slept_answer_ms = 5_000
    stuck_intervals = 3
    redial_label = "redial"
    redial_least_ms = 250
    redial_away_ms = 5_000
    redial_most_ms = 30_000
    redial_client_most_ms = 8_000
    redial_growth = 3

    # Section 9.14: slow links.
    slow_least_bytes = 1000
    slow_report_bytes = 8192
    slow_report_ms = 10_000
    slow_hold_bytes = 20_000
    slow_longest_interval_ms = 900_000
    slow_longest_timeout_ms = 90_000

    # Publishing.
    publish_patience_ms = 5_000
    backlog_publications = 4
    backlog_answer_ms = 10_000
    backlog_patience_ms = 60_000
    unresponsive_ms = 10_000
    outcome_order = "unknown refused no_subscriber routed"
    outcome_taken = "no_subscriber routed"

    # Section 6.4: batch signatures.
    batches_label = b"TIDINGS-BATCH-V1"
    batches_leaf = b"\x00"
    batches_node = b"\x01"
    batches_min = 2
    batches_max = 128
    runs_parts = 8
    runs_shared = 1024

    # Section 12: records.
    records_key_label = b"TIDINGS-STORAGE-KEY-V1"
    records_bytes = 4096
    records_org_max = 255
    records_member_ms = 30 * 86_400_000
    records_term_ms = 30 * 86_400_000
    records_directory_ms = 6 * 3_600_000
    records_delegation_ms = 1_800_000
    records_advertisement_ms = 300_000
    records_tombstone_ms = 31 * 86_400_000

    # Section 12.4: terms.
    terms_bit = 4096
    terms_spans = 128
    terms_name_max = 128
    terms_skew_ms = 300_000
    terms_pause_ms = 1
    # Section 16: passes.
    passes_bytes = 4096
    passes_name_max = 256
    presence_cursor_max = 32
    presence_last_state = 6
    presence_with_activity = 128
    presence_with_topic = 128
    presence_topic_max = 128
    presence_activity_bit = 524_288
    passes_life_ms = 86_400_000
    passes_filters = 16
    passes_inviter_bytes = 1024

    # Section 13.3: grants.
    grants_bytes = 4096
    grants_depth = 2
    grants_life_ms = 30 * 86_400_000

    # Section 13.5: derived keys.
    derived_keys_hash = "sha384"
    derived_keys_label = "TIDINGS-DERIVED-KEYS-V1"
    derived_keys_restricted_label = "TIDINGS-RESTRICTED-KEYS-V1"

    # Machines: dedup, order, guess, ring, resume, continuity.
    dedup_half = 2
    dedup_quarter = 4
    order_join_ms = 300_000
    order_epochs = 2
    order_two_counters_ms = 60_000
    guess_jump = 10_000
    guess_restart_facts = 3
    ring_slack = 0
    ring_first = 1
    resume_linger_ms = 120_000
    resume_end_takes = 1
    resume_oldest = 1
    continuity_linger_ms = 120_000
    continuity_grace_ms = 30_000

    # Sources.
    sources_kept_share = 2
    sources_link_share = 2
    sources_refusals_share = 4
