//! Seeds that cover rare cases, each with the fingerprint of its scenario. If a fingerprint
//! changes, replace the row with a seed that covers the same case.

use tidings_sim::{Options, drawn, run};

use crate::case::{passes_through, sending_once};

const SEEDS: &[(u64, u64, &str)] = &[
    (
        14420,
        0xeac7_1f9c_07c6_566c,
        "a failed lookup drops the copy of a committed fact",
    ),
    (
        23620,
        0x6d9e_9efd_e66d_1a1b,
        "a second station's copy replaces a fact that a failed lookup has dropped",
    ),
    (
        47056,
        0xa4aa_2b3e_cb42_eb49,
        "a link returns while a stranger's facts wait for a lookup",
    ),
    (
        97107,
        0xa445_6312_0cea_2be8,
        "a node with room for two keys sleeps through more periods",
    ),
    (
        52220,
        0xab5a_4313_e5b4_abcd,
        "an earlier fact moves a new lane's start back over dropped numbers",
    ),
    (
        66703,
        0xef4a_472c_904b_3ebe,
        "a copy of a delivered and evicted fact finds no free lookup",
    ),
    (
        70153,
        0xae0f_2d92_496c_cffa,
        "an overtaken fact finds the dedup table full",
    ),
    (
        957,
        0xc38d_3244_092f_dbc4,
        "a station has evicted the seq that a cloned publisher reuses",
    ),
    (
        2930,
        0xfeeb_ea1f_c439_8bc7,
        "more facts are dropped than the reorder buffer can record",
    ),
    (
        4996,
        0x2e50_117e_ae59_0375,
        "a copy of a delivered fact finds the dedup table full",
    ),
    (
        18296,
        0x2887_621d_7cbe_100a,
        "a second copy withdraws a drop and is delivered late",
    ),
    (
        32,
        0x77f5_614a_325e_af54,
        "a station at its topic limit must refuse a subscribed topic",
    ),
    (
        76,
        0x6505_d4c5_be92_2546,
        "a station must refuse an anycast that no queue has room for",
    ),
    (
        30,
        0x4cb8_492d_163a_d518,
        "a station must refuse an anycast that is too long for its subscriber",
    ),
    (
        587,
        0xb483_d993_3103_f88c,
        "a job waits 10 s for a suspended station",
    ),
    (
        1460,
        0x4953_2f46_fc43_f7ec,
        "a job overtakes a replay whose link is then cut",
    ),
    (
        12628,
        0x1563_e869_e7e6_801a,
        "more late facts precede the join point than the lane can track",
    ),
    (
        12631,
        0xd4a9_5c18_8b0a_35dd,
        "a stream lags out while another holds earlier copies",
    ),
    (
        15860,
        0x6d94_c62e_630c_b8f0,
        "a fact refused by policy before a commit is not owed after the restart",
    ),
    (
        20621,
        0x8391_3d03_7e9e_17d4,
        "a subscription ends during a signature check",
    ),
    (
        20698,
        0x9370_cd0c_d2d8_3b93,
        "a node's read position dates from before its suspend",
    ),
    (
        22644,
        0x7a41_5246_c311_eb3e,
        "a node is killed with an open lanes_full report",
    ),
    (
        23707,
        0x1b33_5889_f93a_8c7b,
        "a fact reported as unopened is not owed after the restart",
    ),
    (
        23998,
        0xba35_ee91_7ef1_44fc,
        "a node is killed with an open out_of_date report",
    ),
    (
        24421,
        0xdf72_034a_1f87_6d2a,
        "a window starts at the last frame read before a suspend",
    ),
    (
        24481,
        0x558d_dc98_148f_c1aa,
        "a station reports the age of a loss after its link was blocked",
    ),
    (
        25848,
        0x695f_95d7_d7ec_7a7a,
        "one fact in a series cannot be opened",
    ),
    (
        27366,
        0xb638_b3ec_bcc2_db5f,
        "three epochs of one key alternate, with skips in the first",
    ),
    (
        29657,
        0x4a6f_9ebf_10f9_065e,
        "a node is killed before it reports full lanes",
    ),
    (
        29820,
        0xacf9_9d82_3d49_bc4f,
        "a node is killed before it reports an undecided lookup",
    ),
    (
        30322,
        0xd61a_a783_c555_e446,
        "a node is killed while two subscriptions have open lanes_full reports",
    ),
    (32302, 0x3379_5eba_f833_67b5, "an evicted epoch continues"),
    (
        34862,
        0x4b89_51eb_9078_6d98,
        "the fact that reveals a restart also ends the stream",
    ),
    (
        37911,
        0x4f30_6e0f_490a_e54f,
        "a node is killed before a lost signature check times out",
    ),
    (
        39062,
        0x3b20_1ad9_104d_a1fe,
        "a node is killed 5.25 s after a fact whose signature check is lost",
    ),
    (
        39107,
        0x4cd6_cd2b_8cd8_2bb7,
        "a lane joins at an unopened fact, and earlier facts are late",
    ),
    (
        39430,
        0x09f0_0573_2446_0d10,
        "the notices of a pausing stream exceed held_bytes",
    ),
    (
        44429,
        0xa7dd_11c5_fd76_bedf,
        "two subscriptions compete for one lane, and one loses every fact",
    ),
    (
        44768,
        0x6816_7258_160d_8830,
        "under maximum skew, a key expires before its answer arrives",
    ),
    (
        48752,
        0x927b_39e4_04f8_f0b8,
        "a reader unsubscribes during a signature check",
    ),
    (
        49900,
        0x7f4a_fd96_010a_fc05,
        "the clock steps back before hold_expired is reported",
    ),
    (
        49911,
        0x8cc9_ca7d_bf5d_57eb,
        "a node is killed while the newest fact waits for an answer",
    ),
    (
        50197,
        0xc033_c72c_ba53_b13f,
        "an outage starts before a suspended node has read its input",
    ),
    (
        54420,
        0x562a_05a5_a8dc_dd01,
        "a dropped fact returns late, and the node dies before reporting the drop",
    ),
    (
        61514,
        0xeb20_a411_18ae_546b,
        "after an hour's suspend, a node resends a fact that the station forgot",
    ),
    (
        66287,
        0x065d_096b_1b51_5b22,
        "a station at its quota never answers whether it can resume",
    ),
    (
        71747,
        0xdfd7_6427_1647_509b,
        "a committed epoch is evicted twice and starts again",
    ),
    (
        75087,
        0x5930_ebe7_3016_6c10,
        "a crash with an open out_of_date report leaves holes",
    ),
    (
        96500,
        0x1001_39c1_4d5e_cd7a,
        "a copy is admitted two minutes after the original was refused",
    ),
    (
        113653,
        0x04e1_58a5_b48b_bbb0,
        "a fact below the join point arrives out of date",
    ),
    (
        201479,
        0x5fad_1b3b_e45a_ca71,
        "a station's suspend affects the age of a reported loss",
    ),
    (
        209447,
        0xc1ef_15d2_6a76_97e4,
        "keys arrive late after a rotation, in a run that commits",
    ),
    (
        215365,
        0x0782_1fb2_550f_7fe6,
        "an interruption stays open because the station is at its quota",
    ),
    (
        327453,
        0x8bc2_1ea2_b27c_3a31,
        "after a backward clock step, a superseded fact is out of date",
    ),
    (
        412112,
        0x3035_5c44_d480_4c81,
        "a stream ends while a waking node reads its backlog",
    ),
    (
        466700,
        0x482f_5585_0d5b_2602,
        "a suspend outlasts the lookup timeout, and waiting facts are refused",
    ),
    (
        500731,
        0x863a_e8f7_5d3f_53a8,
        "a slow link hides a station's crash until long after the faults end",
    ),
    (
        506934,
        0xe216_66b2_6f26_2235,
        "a loss is reported before a suspend and read after it",
    ),
    (
        535987,
        0x26b0_92fc_8db5_c7d0,
        "four epochs alternate while a lane waits for a key",
    ),
    (
        880387,
        0xd793_f8e1_897a_3b11,
        "the wait for a station times out while the reader is stalled",
    ),
    (
        1033974,
        0xf021_11a9_fcc6_0370,
        "a node reads a loss report after a suspend of under ten seconds",
    ),
    (
        1073014,
        0x4ae9_ae20_e156_1ea4,
        "a cut is still unnoticed when the faults end",
    ),
    (
        1085295,
        0x22a5_8e53_e803_a21f,
        "a fact is buffered at the instant of an unsubscribe",
    ),
    (
        1130166,
        0x6cbf_4aa6_7d23_1671,
        "a window must cover a two-second suspend",
    ),
    (
        1453677,
        0x5b99_7484_600b_192e,
        "a third epoch causes a restart to be reported twice",
    ),
    (
        1536306,
        0xa54a_2116_ddb2_e63b,
        "a station leaves during a short suspend, with frames still unread",
    ),
    (
        1575824,
        0xe069_1eaf_a306_ea85,
        "a conflicting fact is out of date after a backward clock step",
    ),
    (
        2001403,
        0x1a01_49c5_d6bc_ad3f,
        "a stream lags out at the 17th of 24 simultaneous facts",
    ),
    (
        3057468,
        0x7307_130e_7bf9_b466,
        "a clock step forward and back resembles a suspend",
    ),
    (
        3094192,
        0x5150_eab5_fce0_e299,
        "a subscription joins an interruption that contains a second outage",
    ),
    (
        3388999,
        0x94bd_4c2c_b497_d7f9,
        "a node is suspended during a handshake",
    ),
    (
        3577388,
        0x53ba_88c7_4767_8ace,
        "a gap starts at the end of a window reported to another stream",
    ),
    (
        3588259,
        0x41ea_68d5_9d76_14b5,
        "one stream lags out as another with the same filter starts",
    ),
    (
        4068196,
        0x699c_cdb1_0537_8ba2,
        "a stream with two carriers lags out, and the second sends more",
    ),
    (
        4503371,
        0x1d98_9718_830f_e840,
        "a stream lags out while its link carries another subscription",
    ),
    (
        4506640,
        0xa780_52e7_2fa3_fc35,
        "a pausing stream is full when it commits",
    ),
    (
        5003407,
        0xa890_9034_5a66_771e,
        "an evicted epoch returns after dedup has forgotten it",
    ),
    (
        5082572,
        0x69b0_28fe_08df_0374,
        "a subscription is replaced twice before the station hears of it",
    ),
    (
        6010827,
        0x9719_a5ea_bce4_2905,
        "a station refuses a resumed subscription for the whole run",
    ),
    (
        6024138,
        0xfba4_c54c_4b7a_da6e,
        "a waking node pings again before it reads the previous pong",
    ),
    (
        6057327,
        0xa697_ab08_b4bc_fced,
        "a commit is made while a drop is unreported",
    ),
    (
        6200127,
        0xfa97_a977_bab9_8da6,
        "late facts are queued during a commit",
    ),
    (
        6309971,
        0xdf6f_9347_1f41_f5fe,
        "a clock step forward and back resembles a suspend",
    ),
    (
        7315827,
        0x5d14_a5aa_46ef_8c47,
        "a fact below the join point arrives in the second of three runs",
    ),
    (
        7429281,
        0xc615_d999_45f2_5b4d,
        "a slow reader loses drop notices",
    ),
    (
        7515077,
        0x86fd_8d95_2614_a0f6,
        "a stream lags out and loses the fact that just arrived",
    ),
    (
        7611680,
        0xa430_e8dc_aad0_bfcf,
        "an evicted epoch returns with facts below its join point",
    ),
    (
        7686267,
        0x0725_81c6_5290_a7b0,
        "an epoch restarts after Resynced and skips delivered facts",
    ),
    (
        8330607,
        0x139b_2bc0_53ab_9bfb,
        "a long-suspended station holds facts but refuses the restarted client",
    ),
    (
        9009520,
        0x4b71_ff32_7922_9cc2,
        "a slow link delays the frames of a replaced subscription",
    ),
    (
        9159067,
        0x39de_d243_7e44_37f5,
        "the clock steps forward and far back between acceptance and commit",
    ),
    (
        9201378,
        0x5c88_8739_ca71_bf96,
        "a fact below a forgotten join point is late",
    ),
    (
        9212087,
        0x2343_abf8_928e_f31c,
        "a fact below a forgotten join point resembles a copy",
    ),
    (
        9232113,
        0x6d85_7825_c544_a767,
        "a ping is sent just as a silence ends",
    ),
    (
        9345971,
        0x60d8_cd8c_19f3_5daa,
        "a slow link repeats the request for a replaced subscription",
    ),
    (
        9423184,
        0xb733_80d7_1cb9_288b,
        "one sequence is forgotten while another has late facts",
    ),
    (
        9263360,
        0xf7b7_c744_ba4d_b0b3,
        "the clock steps forward in one run and far back in the next",
    ),
    (
        9549981,
        0xebb8_a812_009c_7728,
        "the first fact after Resynced is buffered",
    ),
    (
        9569430,
        0x3ce4_f2a5_94ea_927d,
        "a reader unsubscribes from a stream that has already lagged out",
    ),
    (
        9678360,
        0xe610_4683_8e4d_7e55,
        "an evicted epoch returns with a dedup table of 32 entries",
    ),
    (
        9747400,
        0x34d3_0836_0d1d_f303,
        "a reader loses a Resynced, and a delivered seq is then skipped",
    ),
    (
        9782729,
        0x2e4e_4758_f8e4_2d34,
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
        let outcome = run(*seed, &sending_once(Options::default()));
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
    assert_eq!(drawn(75), 0x281f_e605_9332_eb5f);
    let outcome = run(75, &sending_once(Options::default()));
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
    passes_through(
        sending_once(Options::default()),
        70743,
        &[2, 3, 12, 20, 25],
        &steps,
    );
    let steps = [
        "n2-s1 < subscribed 4 * Expired",
        "!n2-s1 < event 4: #17 ",
        "n2-s1 < subscribed 2 * Resumed",
        "n2-s1 < event 2: #17 ",
    ];
    passes_through(
        sending_once(Options::default()),
        29445,
        &[0, 4, 6, 7],
        &steps,
    );
}

/// The station's clock step makes `progress` reach back before the subscription at 4.883 s.
#[test]
fn an_interruption_starts_no_earlier_than_its_subscription() {
    let steps = [
        "- StepStation",
        "n1-s0 < progress 1: 6, behind 80126 ms",
        "q0 interrupted from 4.883 ",
    ];
    passes_through(
        sending_once(Options::default()),
        43048,
        &[6, 11, 15, 21],
        &steps,
    );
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
    passes_through(sending_once(Options::default()), 99358, &acts, &steps);
}
