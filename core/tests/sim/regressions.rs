//! Seeds that cover rare cases, each with the fingerprint of its scenario. If a fingerprint
//! changes, replace the row with a seed that covers the same case.

use tidings::sim::{Options, drawn, run};

use crate::case::passes_through;

const SEEDS: &[(u64, u64, &str)] = &[
    (
        14420,
        0x70e3_68a9_e44c_7970,
        "a failed lookup drops the copy of a committed fact",
    ),
    (
        23620,
        0x0269_129b_5255_7160,
        "a second station's copy replaces a fact that a failed lookup has dropped",
    ),
    (
        47056,
        0x95af_9ee7_176e_8690,
        "a link returns while a stranger's facts wait for a lookup",
    ),
    (
        97107,
        0x6e99_9f45_7540_d401,
        "a node with room for two keys sleeps through more periods",
    ),
    (
        52220,
        0x789f_3519_fb77_64f2,
        "an earlier fact moves a new lane's start back over dropped numbers",
    ),
    (
        66703,
        0xc959_331b_cc9a_41bf,
        "a copy of a delivered and evicted fact finds no free lookup",
    ),
    (
        70153,
        0x02cf_9acd_48ff_5038,
        "an overtaken fact finds the dedup table full",
    ),
    (
        957,
        0xa23c_7cb7_a000_836a,
        "a station has evicted the seq that a cloned publisher reuses",
    ),
    (
        2930,
        0x08fa_4127_39ea_a7aa,
        "more facts are dropped than the reorder buffer can record",
    ),
    (
        4996,
        0x35e9_2a7b_7ed6_ae3b,
        "a copy of a delivered fact finds the dedup table full",
    ),
    (
        18296,
        0x7b4a_d9e5_1599_64ed,
        "a second copy withdraws a drop and is delivered late",
    ),
    (
        32,
        0xf70b_29a2_bdb8_3758,
        "a station at its topic limit must refuse a subscribed topic",
    ),
    (
        76,
        0x10a2_07b7_ce79_04dd,
        "a station must refuse an anycast that no queue has room for",
    ),
    (
        30,
        0x3308_ba49_9c15_b813,
        "a station must refuse an anycast that is too long for its subscriber",
    ),
    (
        12628,
        0x4f47_c064_e1f4_eca1,
        "more late facts precede the join point than the lane can track",
    ),
    (
        12631,
        0x139f_7479_9bb6_46b4,
        "a stream lags out while another holds earlier copies",
    ),
    (
        15860,
        0x1f3e_7914_ff23_bc8a,
        "a fact refused by policy before a commit is not owed after the restart",
    ),
    (
        20621,
        0x0828_b530_e490_ffe8,
        "a subscription ends during a signature check",
    ),
    (
        20698,
        0xd0c6_1140_03ef_d79f,
        "a node's read position dates from before its suspend",
    ),
    (
        22644,
        0x34e6_de87_e487_e9df,
        "a node is killed with an open lanes_full report",
    ),
    (
        23707,
        0x9dc5_38d2_441e_ce8a,
        "a fact reported as unopened is not owed after the restart",
    ),
    (
        23998,
        0xdc32_4316_9577_7037,
        "a node is killed with an open out_of_date report",
    ),
    (
        24421,
        0xd1c8_94a4_5855_a052,
        "a window starts at the last frame read before a suspend",
    ),
    (
        24481,
        0xd825_22d3_72e7_566d,
        "a station reports the age of a loss after its link was blocked",
    ),
    (
        25848,
        0xf0d7_b7dd_ad7a_ec07,
        "one fact in a series cannot be opened",
    ),
    (
        27366,
        0x5e87_0f4a_ef34_1597,
        "three epochs of one key alternate, with skips in the first",
    ),
    (
        29657,
        0x2a61_1f5b_d180_01a5,
        "a node is killed before it reports full lanes",
    ),
    (
        29820,
        0x6ccd_96f4_d0eb_6e5c,
        "a node is killed before it reports an undecided lookup",
    ),
    (
        30322,
        0xdc0e_835a_f4cb_fd49,
        "a node is killed while two subscriptions have open lanes_full reports",
    ),
    (32302, 0xa266_41a6_e9d8_302f, "an evicted epoch continues"),
    (
        34862,
        0x666e_d2db_48c9_17e7,
        "the fact that reveals a restart also ends the stream",
    ),
    (
        37911,
        0x88c7_2c7f_0814_ce2e,
        "a node is killed before a lost signature check times out",
    ),
    (
        39062,
        0x9c87_a23d_f1ae_3431,
        "a node is killed 5.25 s after a fact whose signature check is lost",
    ),
    (
        39107,
        0xce24_f0b0_b8c2_fada,
        "a lane joins at an unopened fact, and earlier facts are late",
    ),
    (
        39430,
        0x7bec_7bc5_1a3b_511b,
        "the notices of a pausing stream exceed held_bytes",
    ),
    (
        44429,
        0x77ad_3afd_48f1_10a6,
        "two subscriptions compete for one lane, and one loses every fact",
    ),
    (
        44768,
        0x276d_56eb_474d_b934,
        "under maximum skew, a key expires before its answer arrives",
    ),
    (
        48752,
        0x5675_f41f_25fb_1f15,
        "a reader unsubscribes during a signature check",
    ),
    (
        49900,
        0xf9d1_0aae_4d5d_efb8,
        "the clock steps back before hold_expired is reported",
    ),
    (
        49911,
        0x8bc8_2b9c_ad77_41ee,
        "a node is killed while the newest fact waits for an answer",
    ),
    (
        50197,
        0xb6b0_c7bd_1a97_cd9b,
        "an outage starts before a suspended node has read its input",
    ),
    (
        54420,
        0x2040_7c8f_8104_4fb9,
        "a dropped fact returns late, and the node dies before reporting the drop",
    ),
    (
        61514,
        0x202c_788c_b9e1_36b4,
        "after an hour's suspend, a node resends a fact that the station forgot",
    ),
    (
        66287,
        0xb92c_fbc1_546d_4b69,
        "a station at its quota never answers whether it can resume",
    ),
    (
        71747,
        0x8e82_8e40_4cf8_d7d9,
        "a committed epoch is evicted twice and starts again",
    ),
    (
        75087,
        0x55f6_1c9f_6a25_bda3,
        "a crash with an open out_of_date report leaves holes",
    ),
    (
        96500,
        0x4b51_e5ce_d9ed_1a13,
        "a copy is admitted two minutes after the original was refused",
    ),
    (
        113653,
        0x6bbf_b317_dc6a_b50c,
        "a fact below the join point arrives out of date",
    ),
    (
        201479,
        0x12ef_a1c5_9cd5_cde6,
        "a station's suspend affects the age of a reported loss",
    ),
    (
        209447,
        0x78fd_405c_bf30_203c,
        "keys arrive late after a rotation, in a run that commits",
    ),
    (
        215365,
        0x0eec_1bd3_8624_95b4,
        "an interruption stays open because the station is at its quota",
    ),
    (
        327453,
        0xb0f3_320f_6890_bee4,
        "after a backward clock step, a superseded fact is out of date",
    ),
    (
        412112,
        0x3b9a_aa40_736d_ac80,
        "a stream ends while a waking node reads its backlog",
    ),
    (
        466700,
        0x951d_0fbc_06e1_4545,
        "a suspend outlasts the lookup timeout, and waiting facts are refused",
    ),
    (
        500731,
        0x2ef7_4de9_8fa5_589a,
        "a slow link hides a station's crash until long after the faults end",
    ),
    (
        506934,
        0xc6bd_a1d0_e788_9207,
        "a loss is reported before a suspend and read after it",
    ),
    (
        535987,
        0x052c_cf41_2915_dad3,
        "four epochs alternate while a lane waits for a key",
    ),
    (
        880387,
        0xfe01_2366_3b41_ccd8,
        "the wait for a station times out while the reader is stalled",
    ),
    (
        1033974,
        0x5e10_d133_254c_caea,
        "a node reads a loss report after a suspend of under ten seconds",
    ),
    (
        1073014,
        0xcc8d_d23d_4639_4959,
        "a cut is still unnoticed when the faults end",
    ),
    (
        1085295,
        0xc570_ab77_a88c_f87a,
        "a fact is buffered at the instant of an unsubscribe",
    ),
    (
        1130166,
        0xfc9a_49a1_f1dc_fe37,
        "a window must cover a two-second suspend",
    ),
    (
        1453677,
        0x1d46_4cff_5e40_085f,
        "a third epoch causes a restart to be reported twice",
    ),
    (
        1536306,
        0x2af2_baed_4c97_9fd2,
        "a station leaves during a short suspend, with frames still unread",
    ),
    (
        1575824,
        0x588e_cd67_bc46_2641,
        "a conflicting fact is out of date after a backward clock step",
    ),
    (
        2001403,
        0x3b55_eb03_9399_fb65,
        "a stream lags out at the 17th of 24 simultaneous facts",
    ),
    (
        3057468,
        0x4189_0cf6_743c_bcee,
        "a clock step forward and back resembles a suspend",
    ),
    (
        3094192,
        0x0277_f6af_2099_1bec,
        "a subscription joins an interruption that contains a second outage",
    ),
    (
        3388999,
        0x106d_2ba4_a1f8_99fc,
        "a node is suspended during a handshake",
    ),
    (
        3577388,
        0xa127_612f_4c60_9eab,
        "a gap starts at the end of a window reported to another stream",
    ),
    (
        3588259,
        0x7206_52f6_8ac0_b689,
        "one stream lags out as another with the same filter starts",
    ),
    (
        4068196,
        0xdc37_4cbb_90aa_6bad,
        "a stream with two carriers lags out, and the second sends more",
    ),
    (
        4503371,
        0xab49_c03e_f45d_1d51,
        "a stream lags out while its link carries another subscription",
    ),
    (
        4506640,
        0xfdba_7093_5492_a590,
        "a pausing stream is full when it commits",
    ),
    (
        5003407,
        0x4468_d0a8_6cac_a13c,
        "an evicted epoch returns after dedup has forgotten it",
    ),
    (
        5082572,
        0xed1b_cbad_90b6_cfc1,
        "a subscription is replaced twice before the station hears of it",
    ),
    (
        6010827,
        0xcb30_2d00_7a1d_ec61,
        "a station refuses a resumed subscription for the whole run",
    ),
    (
        6024138,
        0xeb33_889f_2eeb_37ba,
        "a waking node pings again before it reads the previous pong",
    ),
    (
        6057327,
        0x0eb6_a8a5_0c8f_8b0d,
        "a commit is made while a drop is unreported",
    ),
    (
        6200127,
        0x8122_7d94_8022_8a38,
        "late facts are queued during a commit",
    ),
    (
        6309971,
        0xcf90_20ca_c87d_6990,
        "a clock step forward and back resembles a suspend",
    ),
    (
        7315827,
        0xb1dc_9b82_3d8f_2dc2,
        "a fact below the join point arrives in the second of three runs",
    ),
    (
        7429281,
        0xbf6e_d9e5_8716_bfb7,
        "a slow reader loses drop notices",
    ),
    (
        7515077,
        0x3af7_2019_c7aa_b8f3,
        "a stream lags out and loses the fact that just arrived",
    ),
    (
        7611680,
        0x4b78_156b_1491_298a,
        "an evicted epoch returns with facts below its join point",
    ),
    (
        7686267,
        0x7494_5de0_47fa_c1d7,
        "an epoch restarts after Resynced and skips delivered facts",
    ),
    (
        8330607,
        0xee8c_93fa_900a_534c,
        "a long-suspended station holds facts but refuses the restarted client",
    ),
    (
        9009520,
        0x0f6b_47d5_1189_3d23,
        "a slow link delays the frames of a replaced subscription",
    ),
    (
        9159067,
        0xb298_3d91_3faf_39a9,
        "the clock steps forward and far back between acceptance and commit",
    ),
    (
        9201378,
        0x6102_d044_8b19_c480,
        "a fact below a forgotten join point is late",
    ),
    (
        9212087,
        0x2edc_54b2_62c4_3e9e,
        "a fact below a forgotten join point resembles a copy",
    ),
    (
        9232113,
        0xf399_0aa3_779e_f25e,
        "a ping is sent just as a silence ends",
    ),
    (
        9345971,
        0x62da_7e95_0f34_9ae6,
        "a slow link repeats the request for a replaced subscription",
    ),
    (
        9423184,
        0x7488_4def_b64d_f63b,
        "one sequence is forgotten while another has late facts",
    ),
    (
        9263360,
        0x6eaf_8d33_9570_a936,
        "the clock steps forward in one run and far back in the next",
    ),
    (
        9549981,
        0x0975_5b2c_70ff_39d5,
        "the first fact after Resynced is buffered",
    ),
    (
        9569430,
        0xec4d_57ac_09eb_4a46,
        "a reader unsubscribes from a stream that has already lagged out",
    ),
    (
        9678360,
        0x9782_ac96_4886_90a4,
        "an evicted epoch returns with a dedup table of 32 entries",
    ),
    (
        9747400,
        0xdd84_8e35_791e_49a3,
        "a reader loses a Resynced, and a delivered seq is then skipped",
    ),
    (
        9782729,
        0x3b36_166d_5d52_d366,
        "a slow reader sees 3 of 17 late facts below the join point",
    ),
];

#[test]
fn regression_seeds_pass() {
    for (seed, fingerprint, case) in SEEDS {
        assert_eq!(
            drawn(*seed),
            *fingerprint,
            "seed {seed} generates a different scenario; it covered: {case}"
        );
        let outcome = run(*seed, &Options::default());
        assert!(
            outcome.broken.is_empty(),
            "seed {seed} ({case}): {:?}",
            outcome.broken
        );
    }
}

/// The delay to a subscriber rises between two probes, and its station restarts after a `progress`.
#[test]
fn a_gap_starts_no_later_than_the_last_progress_was_sent() {
    assert_eq!(drawn(75), 0x78aa_84b6_5da8_a980);
    let outcome = run(75, &Options::default());
    assert!(outcome.broken.is_empty(), "{:?}", outcome.broken);
}

#[test]
fn a_resumed_stream_gets_the_rest_of_what_was_retained_before_it() {
    let steps = [
        "n2-s0 < subscribed * Expired",
        "n2-s0 < event 1: #5 ",
        "!n2-s0 < event",
        "n2-s0 < subscribed * Resumed",
        "n2-s0 < event 1: #6 ",
    ];
    passes_through(Options::default(), 70743, &[2, 3, 12, 20, 25], &steps);
    let steps = [
        "n2-s1 < subscribed 4 * Expired",
        "!n2-s1 < event 4: #17 ",
        "n2-s1 < subscribed 2 * Resumed",
        "n2-s1 < event 2: #17 ",
    ];
    passes_through(Options::default(), 29445, &[0, 4, 6, 7], &steps);
}

/// The station's clock step makes `progress` reach back before the subscription at 4.883 s.
#[test]
fn an_interruption_starts_no_earlier_than_its_subscription() {
    let steps = [
        "- StepStation",
        "n1-s0 < progress 1: 6, behind 80126 ms",
        "q0 interrupted from 4.883 ",
    ];
    passes_through(Options::default(), 43048, &[6, 11, 15, 21], &steps);
}

/// The `progress` reaches back to before the replay began, and must not hide the replay's end.
#[test]
fn an_interruption_after_a_replay_starts_where_the_station_resumed() {
    let steps = [
        "n0-s0 < subscribed 2 at 33, Resumed",
        "n0-s0 < progress 2: 25, behind 10207 ms",
        "n0-s0 < event 2: * at 33",
        "!n0-s0 < progress",
        "q0 interrupted from 314.127 ",
    ];
    passes_through(Options::default(), 80816, &[2, 3, 4, 5, 6, 7, 11], &steps);
}

#[test]
fn a_parked_publication_is_admitted_between_the_ends_of_two_links() {
    let steps = [
        "n2 publishes #41 ",
        "!n2-s0 > publish * #41 ",
        "n0-s0 station's end is down",
        "n2-s0 > publish * #41 ",
        "n2-s0 station's end is down",
        "n2-s0 < event 1: #41 ",
    ];
    let acts = [0, 1, 14, 18, 21, 23, 24];
    passes_through(Options::default(), 99358, &acts, &steps);
}
