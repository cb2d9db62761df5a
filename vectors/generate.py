#!/usr/bin/env python3
"""Writes every family of vectors, and the worked bytes of WIRE.md section 14. Running it twice changes nothing."""

import sys
from pathlib import Path

sys.path[:0] = map(str, Path(__file__).resolve().parent.glob("python/*"))

import gen_announcements
import gen_backlog
import gen_batches
import gen_calls
import gen_cbor
import gen_continuity
import gen_credit
import gen_derived_keys
import gen_exports
import gen_extensions
import gen_flow
import gen_frames
import gen_grants
import gen_guess
import gen_handshake
import gen_history
import gen_hub
import gen_invitations
import gen_jobs
import gen_key_history
import gen_keys
import gen_links
import gen_mesh
import gen_node
import gen_objects
import gen_order
import gen_packed_positions
import gen_peer_logs
import gen_presence
import gen_records
import gen_resume
import gen_rfc
import gen_runs
import gen_seal
import gen_seal_limits
import gen_sequences
import gen_slow_links
import gen_sources
import gen_station
import gen_tallies
import gen_terms
import gen_topics
import gen_websocket
import worked

FAMILIES = (
    gen_cbor.family,
    gen_objects.ids,
    gen_objects.objects,
    gen_objects.publications,
    gen_seal.family,
    gen_keys.family,
    gen_batches.family,
    gen_runs.family,
    gen_records.family,
    gen_grants.family,
    gen_calls.family,
    gen_key_history.family,
    gen_derived_keys.family,
    gen_presence.permissions,
    gen_terms.family,
    gen_tallies.family,
    gen_presence.passes,
    gen_invitations.family,
    gen_exports.family,
    gen_topics.topics,
    gen_topics.names,
    gen_extensions.family,
    gen_frames.links,
    gen_handshake.family,
    gen_links.liveness,
    gen_links.backoff,
    gen_backlog.family,
    gen_topics.positions,
    gen_packed_positions.family,
    gen_topics.codes,
    gen_flow.dedup,
    gen_order.family,
    gen_guess.family,
    gen_flow.ring,
    gen_hub.family,
    gen_resume.resume,
    gen_continuity.family,
    gen_sources.family,
    gen_seal_limits.family,
    gen_station.family,
    gen_node.family,
    gen_jobs.family,
    gen_mesh.family,
    gen_credit.family,
    gen_history.family,
    gen_peer_logs.stations,
    gen_peer_logs.readers,
    gen_slow_links.family,
    gen_announcements.family,
    gen_sequences.family,
    gen_rfc.rfc8032,
    gen_rfc.rfc8949,
)


def main():
    worked.write()
    gen_websocket.write()
    for make in FAMILIES:
        make().write()


if __name__ == "__main__":
    main()
