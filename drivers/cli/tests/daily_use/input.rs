//! `pub` publishes its input unchanged, or explains why it cannot.

use std::time::{Duration, Instant};

use crate::common::Station;
use crate::daily_use::site::{Site, utf16, windows};

#[test]
#[ignore = "slow"]
fn large_input_arrives_whole_or_is_refused() {
    let mut site = Site::new();
    site.write(
        "big.toml",
        "station.limits.publication_bytes = \"3MiB\"\nnode.max_frame = \"4MiB\"",
    );
    site.station = Station::start(&["--config", site.folder.join("big.toml").to_str().unwrap()]);
    let sub = site.sub("--config big.toml --raw --count 2");
    let fitting = vec![b'x'; (2 << 20) + 100_001];
    for flags in ["--config big.toml --raw", "--config big.toml --lines"] {
        for size in [5 << 20, (16 << 20) + 1] {
            site.publish(flags, vec![b'y'; size])
                .exits(2)
                .logged("too large")
                .logged("published 0");
        }
        site.publish(flags, &fitting).exits(0);
    }
    assert!(sub.exits(0).bytes() == fitting.repeat(2));
}

#[test]
fn json_numbers_keep_their_values() {
    let site = Site::new();
    let bits = (1..20_000u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mut floats: Vec<f64> = bits
        .map(f64::from_bits)
        .filter(|float| float.is_finite())
        .collect();
    floats.extend([5e-324, f64::MAX, 0.1, 1.5]);
    let sub = site.sub("--count 2");
    site.publish("--json", format!("[-0,-0.0,\"-0\",1e-0,-10]\n{floats:?}"))
        .exits(0);
    let out = sub.exits(0).out();
    let (zeros, rest) = out.trim().split_once('\n').unwrap();
    assert_eq!(zeros, "[0,-0.0,\"-0\",1.0,-10]");
    let received = rest.trim_matches(['[', ']']).split(',');
    assert!(received.map(|text| text.parse::<f64>().unwrap()).eq(floats));
}

#[test]
fn marks_crlf_and_indentation_change_nothing_except_in_raw_input() {
    let site = Site::new();
    let sub = site.sub("--count 6");
    site.publish("", windows("")).exits(0).logged("published 0");
    site.publish("", windows("north\n") + &windows("south\n"))
        .exits(0);
    site.publish("--json", windows("{\n  \"a\": [\n    1\n  ]\n}\n2 3"))
        .exits(0);
    site.publish("--raw", windows("\n")).exits(0);
    assert_eq!(
        sub.exits(0).out(),
        "north\nsouth\n{\"a\":[1]}\n2\n3\n{\"bytes\":\"efbbbf0d0a\"}\n"
    );
}

#[test]
fn utf16_with_a_mark_is_published_as_text() {
    let site = Site::new();
    let sub = site.sub("--count 6");
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        site.publish("", utf16("zoë\r\n😀", order)).exits(0);
        site.write("input", utf16("{\r\n  \"a\": 1\r\n}\r\n", order));
        site.start("pub demo/a input --json AT").exits(0);
    }
    assert_eq!(sub.exits(0).out(), "zoë\n😀\n{\"a\":1}\n".repeat(2));
}

#[test]
fn utf16_that_is_truncated_or_has_no_mark_is_named() {
    let site = Site::new();
    let marked = utf16("12\n34\n", u16::to_le_bytes);
    let truncated = site.publish("", &marked[..marked.len() - 1]).exits(2);
    truncated.logged("UTF-16").logged("published 1");
    let unmarked = site.publish("--json", &marked[2..]).exits(2);
    unmarked.logged("UTF-16 without").logged("published 0");
}

#[test]
#[ignore = "slow"]
fn an_invalid_line_stops_the_run_or_is_skipped_or_sent_as_bytes() {
    let site = Site::new();
    for (format, input, hex) in [
        ("--lines", &b"1\n\xe9\n3\n"[..], "e9"),
        ("--json", b"1\n{\n3\n", "7b"),
    ] {
        let sub = site.sub("--count 6");
        let publish = |action| site.publish(&format!("{format} {action}"), input);
        publish("")
            .exits(2)
            .logged("cannot publish line 2")
            .logged("--on-invalid")
            .logged("not sent 2");
        publish("--on-invalid skip")
            .exits(0)
            .logged("line 2 skipped")
            .logged(", skipped 1;");
        publish("--on-invalid bytes")
            .exits(0)
            .logged(", sent as bytes 1;");
        assert_eq!(
            sub.exits(0).out(),
            format!("1\n1\n3\n1\n{{\"bytes\":\"{hex}\"}}\n3\n")
        );
    }
    site.publish("--json", "1\n[\n 2,\n x\n]\n")
        .exits(2)
        .logged("at line 4 column 2, near `x`");
    site.publish("--on-invalid skip", "x".repeat(2 << 20) + "\nshort\n")
        .exits(0)
        .logged("published 1:")
        .logged("skipped 1");
}

#[test]
fn only_a_line_that_names_its_publisher_escapes_line_ends() {
    let site = Site::new();
    let id = site.keygen("node.key");
    let [named, plain] = ["{publisher}:{payload}", "{topic}:{payload}"]
        .map(|template| site.sub(&format!("--count 1 --format {template}")));
    site.publish("--json --key node.key", r#""a\nb\rc\u2028d\u000be\t\\""#)
        .exits(0);
    assert_eq!(
        named.exits(0).out(),
        format!("{id}:a\\nb\\rc\\u2028d\\u000be\t\\\n")
    );
    assert_eq!(plain.exits(0).out(), "demo/a:a\nb\rc\u{2028}d\u{b}e\t\\\n");
}

#[test]
fn a_rate_may_be_below_one_a_second() {
    let (site, start) = (Site::new(), Instant::now());
    site.publish("--rate 0.5", "a\nb\n")
        .exits(0)
        .logged("published 2:");
    assert!(start.elapsed() >= Duration::from_millis(1900));
    for bad in ["0", "0,5", "NaN", "inf", "1e-300"] {
        site.publish(&format!("--rate {bad}"), "")
            .exits(2)
            .logged("--rate");
    }
}

#[test]
#[ignore = "slow"]
fn utf8_that_only_starts_like_utf16_is_published() {
    let site = Site::new();
    let long = "a\0".repeat(20) + "\n";
    for input in [
        "a\0b\0c\0\n",
        "\0a\0b\n",
        &long,
        &long.repeat(2),
        &long.repeat(2001),
    ] {
        let sub = site.sub(&format!("--count {}", input.lines().count()));
        site.write("input", input);
        site.start("pub demo/a input AT").exits(0);
        assert_eq!(sub.exits(0).out(), input);
    }
}
