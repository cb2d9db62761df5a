"""history.json: a station that keeps its realm."""

from cast import ALICE, EPOCH, NOW, OTHER
from family import Family
from gen_credit import BATCH, CREDIT, FLOW_CONTROL, HISTORY, ROUTED, PacedScript, events
from model import judge

CAPABLE = BATCH | CREDIT | HISTORY
END = ("replayed", "caught_up")
# The log has one run for offset 0, and another for the entries of each start.
FIRST_RUN = "checkpoint 1:0"
HOLE = "skipped peer_interrupted"


def stored(f: Family, topics: str, bob: int = CAPABLE) -> PacedScript:
    """The log has one entry for each letter of `topics`, stored 1 s apart from `NOW` on."""
    s = PacedScript(f)
    s.connect("alice", CAPABLE)
    s.connect("bob", bob)
    for topic in topics:
        s.publish(ROUTED, topic=topic)
        s.now += 1000
    return s


def restart(s: PacedScript, store: str = "intact", bob: int = CAPABLE, **more: bool) -> None:
    s.step({"restart": store, **more})
    s.connect("alice", CAPABLE)
    s.connect("bob", bob)


def family() -> Family:
    f = Family("history", "WIRE.md section 9.11: a station that keeps a realm.")
    for add in (refusals, starts, last_values, overlapping_runs, expiry, positions, damage):
        add(f)
    for add in (restores, values_in_doubt):
        add(f)
    return f


def refusals(f: Family) -> None:
    position = {"run": bytes(8), "offset": 1}
    for kind, fields in (("replayed", {}), ("checkpoint", {"position": position})):
        s = stored(f, "")
        s.send("bob", kind, "goodbye unknown_id", id=1, **fields)
        s.save(f"{kind}_from_a_node")

    s = stored(f, "a")
    s.paced("refused not_kept", history="since", realm=bytes(32))
    s.save("another_realm_is_not_kept")

    for bit, name, reason in ((HISTORY, "history", "not_kept"), (BATCH, "batch", "not_allowed")):
        for other, link in ((0, "a_link"), (FLOW_CONTROL, "a_flow_controlled_link")):
            s = stored(f, "a", bob=CAPABLE ^ bit | other)
            s.paced(f"refused {reason}", history="since")
            s.save(f"history_is_refused_on_{link}_without_{name}")

    s = stored(f, "a", bob=CAPABLE ^ CREDIT)
    s.paced(history="since")
    s.step({"disk_full": True})
    s.publish("goodbye draining")
    s.connect("carol", CAPABLE ^ CREDIT)
    s.publish("published not_stored", who=OTHER)
    s.save("history_without_credit_skips_the_request_and_knows_not_stored")

    for capabilities, reason in ((CAPABLE, "not_stored"), (CAPABLE ^ HISTORY, "draining")):
        s = stored(f, "a")
        s.connect("carol", capabilities)
        s.step({"disk_full": True})
        s.publish("goodbye draining")
        s.publish(f"published {reason}", who=OTHER)
        s.paced("subscribed 0:0", FIRST_RUN, "event 1", *END, history="since")
        s.save(f"a_full_disk_refuses_as_{reason}_and_serves_reads")


def starts(f: Family) -> None:
    s = stored(f, "aaa")
    s.paced("subscribed 0:0", FIRST_RUN, *events(1, 2, 3), *END, history="since")
    s.publish(ROUTED, "event 4")
    s.save("since_0_replays_everything")

    for since, first in ((1000, 2), (1001, 3), (2001, 4)):
        s = stored(f, "aaa")
        replay = events(*range(first, 4))
        s.paced(f"subscribed 0:{first - 1}", *replay, *END, history="since", since=NOW + since)
        s.save(f"since_{since}_ms_starts_at_offset_{first}")

    s = stored(f, "aa")
    s.paced("subscribed 0:2", *END, history="now")
    s.publish(ROUTED, "event 3")
    s.save("now_starts_at_the_end")

    s = stored(f, "")
    s.paced("subscribed 0:0", *END, history="since")
    s.publish(ROUTED, FIRST_RUN, "event 1")
    s.save("an_empty_log_is_replayed_at_once")

    s = stored(f, "abab")
    s.paced("subscribed 0:0", FIRST_RUN, *events(1, 3), *END, history="since", filter="a")
    s.save("a_replay_has_only_matching_topics")

    s = stored(f, "aaa")
    s.paced("subscribed 0:0", FIRST_RUN, "event 1", history="since", paced="replay", items=1)
    s.publish(ROUTED)
    s.credit(*events(2, 3), "replayed", items=3)
    s.credit("event 4", "caught_up", items=4)
    s.publish(ROUTED, "event 5")
    s.save("replayed_marks_the_end_of_the_log_at_the_acceptance")

    s = stored(f, "a")
    s.inputs["config"]["ring_items"] = 2
    s.paced("subscribed 0:1", "caught_up", items=0)
    for _ in range(4):
        s.publish(ROUTED)
    s.credit(*events(2, 3, 4, 5))
    s.save("a_slow_subscriber_reads_the_log_and_slows_nobody")


def last_values(f: Family) -> None:
    s = stored(f, "abab")
    s.paced("subscribed 0:4", *events(0, 0), *END, history="last")
    s.publish(ROUTED, "event 5")
    s.save("last_sends_the_newest_of_each_topic")

    s = stored(f, "abc")
    s.paced("subscribed 0:3", "event", history="last", items=1)
    s.credit(*events(0, 0), *END, items=3)
    s.save("last_values_use_credit")

    for name, change in (
        ("a_lower_number_is_no_last_value", {"seq": 4}),
        ("a_lower_epoch_is_no_last_value", {"seq": 6, "epoch": EPOCH - 1}),
        ("a_greater_epoch_is_the_last_value", {"seq": 1, "epoch": EPOCH + 1}),
    ):
        s = stored(f, "")
        s.publish(ROUTED, seq=5)
        s.publish(ROUTED, topic="a", who=ALICE, **change)
        s.paced("subscribed 0:2", "event", *END, history="last")
        s.save(name)

    s = stored(f, "aa")
    s.connect("carol", CAPABLE)
    s.publish(ROUTED, who=OTHER, seq=1)
    s.paced("subscribed 0:3", "event", *END, history="last")
    s.save("another_publisher_replaces_the_last_value")

    s = stored(f, "ab")
    s.subscribe("subscribed 0:2")
    s.unsubscribe()
    s.publish(ROUTED, topic="b")
    s.paced("subscribed 0:3", *events(0, 3), *END, history="last", resume=(0, 2))
    s.save("a_last_value_that_follows_in_the_stream_is_omitted")


def overlapping_runs(f: Family) -> None:
    old, new = EPOCH - 1, EPOCH
    # Each publication is its epoch, its number, and its date in ms after `NOW`.
    for name, publications, last in (
        ("an_older_run_counts_with_a_later_date", [(new, 1, 5), (old, 7, 6)], 7),
        ("an_older_run_needs_a_later_date", [(new, 1, 5), (old, 7, 5)], 1),
        ("an_older_run_goes_on_by_number", [(new, 1, 5), (old, 7, 6), (old, 8, 0)], 8),
        ("an_older_run_does_not_go_back", [(new, 1, 5), (old, 7, 6), (old, 6, 9)], 7),
        ("the_newer_run_goes_on_at_any_date", [(new, 1, 5), (old, 7, 9), (new, 2, 6)], 2),
        ("the_newer_run_does_not_go_back", [(new, 2, 5), (old, 7, 6), (new, 1, 9)], 7),
        ("only_an_entry_that_counted_is_followed", [(new, 1, 5), (old, 7, 3), (old, 8, 4)], 1),
    ):
        s = stored(f, "")
        for epoch, seq, date in publications:
            s.publish(ROUTED, epoch=epoch, seq=seq, published_at=NOW + date)
        s.paced(f"subscribed 0:{len(publications)}", "event", *END, history="last")
        assert judge(f.name, s.inputs)["steps"][-1]["out"][1]["seq"] == last, name
        s.save(name)


def expiry(f: Family) -> None:
    def expired() -> PacedScript:
        """Offset 2 expired at `NOW` + 901 s, which has passed. Bob's position is offset 1."""
        s = stored(f, "a")
        s.subscribe("subscribed 0:1")
        s.unsubscribe()
        s.publish(ROUTED)
        s.now = 1_000_000
        restart(s)
        return s

    for name, fields, wanted in (
        ("history_has_expired_publications", {"since": NOW + 901_000}, ["event 2"]),
        ("history_passes_over_what_expired_before_since", {"since": NOW + 901_001}, []),
    ):
        s = expired()
        s.paced("subscribed 0:2", *wanted, *END, by="bob", history="now", resume=(0, 1), **fields)
        s.save(name)

    s = stored(f, "a")
    s.subscribe("subscribed 0:1")
    s.unsubscribe()
    restart(s)
    s.publish(ROUTED)
    s.now = 1_000_000
    restart(s)
    resumed = {"history": "now", "resume": (0, 1), "since": NOW + 901_001}
    s.paced("subscribed 0:2", "skipped expired", "checkpoint 1:2", *END, by="bob", **resumed)
    s.save("history_reports_an_expired_publication_of_a_later_run")

    s = expired()
    s.paced("subscribed 0:2", "skipped expired", "caught_up", resume=(0, 1))
    s.save("an_expired_publication_is_skipped_without_history")

    s = expired()
    s.paced("subscribed 0:2", "event", *END, history="last", since=NOW + s.now)
    s.save("a_last_value_does_not_expire")


def positions(f: Family) -> None:
    s = stored(f, "aa")
    s.subscribe("subscribed 0:2")
    restart(s)
    s.publish(ROUTED)
    s.paced("subscribed 0:3", "event 2", "checkpoint 1:2", "event 3", "caught_up", resume=(0, 1))
    restart(s)
    s.subscribe("subscribed 1:3", resume=(1, 3))
    s.publish(ROUTED, "checkpoint 2:3", "event 4")
    s.save("a_position_survives_restarts")

    s = stored(f, "aa", bob=CAPABLE ^ CREDIT)
    s.subscribe("subscribed 0:2")
    restart(s, bob=CAPABLE ^ CREDIT)
    s.subscribe("subscribed 0:2", "event 2", resume=(0, 1))
    s.publish(ROUTED, "checkpoint 1:2", "event 3")
    s.save("history_without_credit_keeps_positions_across_a_restart")

    s = stored(f, "aa", bob=BATCH)
    s.subscribe("subscribed 0:2")
    s.unsubscribe()
    s.subscribe("subscribed 0:2", "event 2", resume=(0, 1))
    restart(s, bob=BATCH)
    s.subscribe("subscribed 1", resume=(0, 2))
    s.publish(ROUTED, "event 3")
    s.save("a_link_without_history_has_a_new_run_after_a_restart")

    s = stored(f, "a")
    s.step({"backup": True})
    s.publish(ROUTED)
    s.subscribe("subscribed 0:2")
    restart(s, "backup")
    s.publish(ROUTED)
    s.publish(ROUTED)
    replay = ["checkpoint 1:1", *events(2, 3)]
    s.paced("subscribed 0", *replay, "caught_up", resume=(0, 2))
    s.save("a_position_that_a_backup_lacks_is_expired")


def damage(f: Family) -> None:
    for offset, stream in (
        (2, ["event 1", "skipped overrun", "event 3"]),
        (3, [*events(1, 2), "skipped overrun"]),
    ):
        s = stored(f, "aaa")
        s.step({"damage": offset})
        restart(s)
        s.paced("subscribed 0:0", FIRST_RUN, *stream, *END, history="since")
        s.save(f"damage_to_entry_{offset}_of_3_is_an_overrun_without_a_count")


def backed_up(f: Family, topics: str = "aa") -> PacedScript:
    """A marked backup has `topics`, and lacks one later entry. Bob knows their run as 0."""
    s = stored(f, topics)
    s.step({"backup": True, "marked": True})
    s.publish(ROUTED)
    s.subscribe(f"subscribed 0:{len(topics) + 1}")
    s.now = 10_000
    return s


def restored(f: Family, topics: str = "aa") -> PacedScript:
    """The station has started on that backup at 10 s, which was 3 s ago."""
    s = backed_up(f, topics)
    restart(s, "backup")
    s.now += 3000
    return s


def restores(f: Family) -> None:
    replay = ["subscribed 1:0", "checkpoint 0:0", *events(1, 2)]
    s = restored(f)
    s.publish(ROUTED)
    s.paced(*replay, HOLE, "checkpoint 2:3", "event 4", *END, history="since")
    assert judge(f.name, s.inputs)["steps"][-1]["out"][4]["ages"] == [12_000, 3000]
    s.save("restore_stores_a_hole_from_the_newest_entry_until_the_start")

    s = restored(f)
    s.paced("subscribed 1:0", HOLE, "checkpoint 2:3", *END, history="since", filter="b")
    s.save("restore_is_reported_for_every_filter")

    s = restored(f)
    s.paced("subscribed 0:2", "event 2", HOLE, "checkpoint 1:3", "caught_up", resume=(0, 1))
    s.save("restore_is_reported_after_a_covered_position")

    s = restored(f)
    s.paced("subscribed 1:3", *END, history="now")
    s.save("restore_is_not_reported_at_the_end_of_the_log")

    s = restored(f)
    s.paced("subscribed 0:2", HOLE, "checkpoint 1:3", *END, history="since", since=NOW + 10_000)
    s.unsubscribe()
    s.paced("subscribed 1:3", *END, history="since", since=NOW + 10_001)
    s.save("restore_is_not_reported_for_a_history_since_a_later_time")

    s = restored(f)
    s.publish(ROUTED)
    s.paced("subscribed 0", "checkpoint 1:3", "event 4", *END, history="since", resume=(0, 3))
    s.save("restore_is_not_reported_again_after_expired")

    s = restored(f)
    restart(s)
    s.paced(*replay, HOLE, "checkpoint 2:3", *END, history="since")
    s.save("restore_leaves_one_hole_for_all_later_starts")

    s = backed_up(f)
    restart(s, "backup", trial=True)
    s.paced(*replay, *END, history="since")
    s.now += 5000
    restart(s)
    s.paced(*replay, HOLE, "checkpoint 2:3", *END, history="since")
    s.save("restore_keeps_its_mark_during_a_trial")

    s = backed_up(f)
    s.step({"disk_full": True})
    restart(s, "backup")
    s.paced(*replay, HOLE, *END, history="since")
    s.save("restore_is_reported_from_memory_on_a_full_disk")


def values_in_doubt(f: Family) -> None:
    s = restored(f, "ab")
    s.paced("subscribed 1:3", HOLE, *events(0, 0), *END, history="last")
    s.save("restore_is_reported_once_before_the_last_values")

    s = restored(f, "ab")
    s.publish(ROUTED)
    s.paced("subscribed 1:4", "event", *END, history="last", filter="a")
    s.unsubscribe()
    s.paced("subscribed 1:4", HOLE, "event", *END, history="last", filter="b")
    s.save("restore_casts_no_doubt_on_a_topic_that_is_written_again")

    s = restored(f)
    s.step({"backup": True, "marked": True})
    restart(s, "backup")
    s.now += 1000
    s.paced("subscribed 1:4", HOLE, "event", *END, history="last")
    assert judge(f.name, s.inputs)["steps"][-1]["out"][1]["ages"] == [13_000, 1000]
    s.save("restore_of_a_restored_log_doubts_last_values_over_both_holes")
