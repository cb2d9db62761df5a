//! Loading and refusing configurations.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings_hub::config::{Config, Route, Wiring};
use tidings_hub::{AckMode, Error, Hub, Mode, OnLag, TopicOptions, Tracking};

use crate::drain;

fn load(yaml: &str) -> Wiring<u64> {
    Config::from_yaml(yaml).unwrap().apply(&Hub::new()).unwrap()
}

fn refusal(yaml: &str) -> String {
    let hub = Hub::<u64>::new();
    let applied = Config::from_yaml(yaml).and_then(|config| config.apply(&hub));
    assert!(hub.names().is_empty(), "{yaml}");
    applied.unwrap_err().to_string()
}

#[test]
fn every_key_takes_effect() {
    let wiring = load(include_str!("every_key.yaml"));
    let shop = &wiring.groups["shop"];
    let mut audit = TopicOptions::new(Mode::Broadcast);
    (audit.balanced_capacity, audit.broadcast_capacity) = (3, 5);
    (audit.on_lag, audit.ack_mode) = (OnLag::Disconnect, AckMode::All);
    (audit.redelivery_delay, audit.max_attempts) = (Duration::ZERO, 4);
    (audit.max_unacked, audit.dead_letter_capacity) = (9, 6);
    assert_eq!(shop["audit"].topic().options(), audit);
    let tracking = Tracking::new(7, Duration::from_secs(90));
    assert_eq!(shop["audit"].tracking(), Some(tracking));
    let defaults = TopicOptions::new(Mode::Mixed).capacity(128);
    assert_eq!(wiring.global["jobs"].topic().options(), defaults);
    assert_eq!(shop["jobs"].topic().options().mode, Mode::Balanced);
    assert!(wiring.routes.contains_key("groups.shop.routes.archive"));

    let publish = |alias: &str| {
        let polled = pin!(shop[alias].publish(1)).poll(&mut Context::from_waker(Waker::noop()));
        polled
            .map_ok(|receipt| receipt.is_some())
            .map_err(|refused| refused.reason)
    };
    assert_eq!(publish("intake"), Poll::Ready(Ok(true)));
    assert_eq!(publish("jobs"), Poll::Pending);
    assert_eq!(publish("lossy"), Poll::Ready(Err(Error::Full)));
    assert_eq!(drain(&mut shop["worker"].subscribe().unwrap()), "1 Empty");
    assert_eq!(publish("lossy"), Poll::Ready(Ok(false)));
}

#[test]
fn the_manuals_example_loads() {
    let manual = include_str!("../../../../../docs/hub.md");
    let yaml = manual
        .split("```")
        .find_map(|block| block.strip_prefix("yaml"));
    assert_eq!(load(yaml.unwrap()).routes.len(), 2);
}

#[test]
fn toml_has_the_same_keys() {
    let text = "receivers.r.config.topic = 't'
        routes.out = { from.receiver = 'r', to.publisher = 'shop/t' }
        [topics.t.policies]
        broadcast = { on_lag = 'disconnect', ack_mode.at_least = 2 }
        ack_propagation = { mode = 'auto', timeout = '5s' }";
    let hub = Hub::<u64>::new();
    Config::from_toml(text).unwrap().apply(&hub).unwrap();
    let options = hub.get("global::t").unwrap().options();
    assert_eq!(options.ack_mode, AckMode::AtLeast(2));
    let error = Config::from_toml(&text.replace("5s", "soon")).unwrap_err();
    assert_eq!(
        error.problems[0].0,
        "topics.t.policies.ack_propagation.timeout"
    );
    assert!(error.to_string().ends_with("30s at line 5"), "{error}");
}

#[test]
fn a_refusal_names_the_key() {
    for (valid, invalid, expected) in [
        ("in_memory", "quiver", "topics.audit.backend: "),
        ("description", "descr", "topics.audit.descr: "),
        ("capacity: 3", "capacity: -3", "balanced.queue_capacity: "),
        (
            "capacity: 1",
            "capacity: 0",
            "groups.shop.topics.jobs.policies.balanced.queue_capacity: ",
        ),
        ("disconnect", "drop_oldest", "ack_mode: needs on_lag"),
        ("mode: auto", "mode: disabled", "ack_mode: needs ack_prop"),
        (
            "selection: auto",
            "selection: force_mixed",
            "ack_mode: needs a broadcast",
        ),
        ("mode: all", "mode: { at_least: 0 }", "ack_mode: must be"),
        (", group: packers", "", "worker.config.subscription.group: "),
        ("mode: balanced,", "", "worker.config.subscription.group: "),
        ("topic: jobs", "topic: job", "intake.config.topic: "),
        ("lossy:", "worker:", "receivers.worker: "),
        ("lossy:", "intake:", "duplicate"),
        ("exporter: intake", "exporter: lossy", "routes.orders.to: "),
        ("exporter: intake", "publisher: a/b", "routes.orders.to: "),
        ("exporter: intake", "exporter: x", "orders.to.exporter: "),
        ("receiver: auditor", "receiver: x", "from.receiver: "),
        ("shop/orders", "'*/orders'", "from.subscription: "),
        ("shop/archive", "shop/*", "to.publisher: "),
        ("description", r#""\e[2J""#, r"\u{1b}[2J"),
        ("groups:", "groups: [", "line"),
    ] {
        let error = refusal(&include_str!("every_key.yaml").replace(valid, invalid));
        assert!(error.contains(expected), "{invalid}: {error}");
        assert!(!error.contains('\x1b'));
    }
    let three = refusal("topics: {t: {policies: {broadcast: {ack_mode: all}}}}");
    assert_eq!(three.lines().count(), 3, "{three}");
}

#[test]
fn a_cycle_is_refused_by_name() {
    let base = "
topics: {a: {}, b: {}}
exporters: {to_a: {config: {topic: a, ack_propagation: auto}}, to_b: {config: {topic: b}}}
receivers: {from_a: {config: {topic: a}}, from_b: {config: {topic: b}}}
routes:
  in: {from: {subscription: shop/*}, to: {exporter: to_a}}
  ab: {from: {receiver: from_a}, to: {exporter: to_b}}
  ab2: {from: {receiver: from_a}, to: {exporter: to_b}}
  back: {from: {receiver: from_b}, to: {TARGET}}";
    let start = "routes: remove a route from the cycle global::a -> routes.ab -> global::b";
    for (target, rest) in [
        ("exporter: to_a", "routes.back"),
        ("publisher: shop/x", "routes.back -> routes.in"),
    ] {
        let error = refusal(&base.replace("TARGET", target));
        assert_eq!(error, format!("{start} -> {rest} -> global::a"));
    }
    let acyclic = load(&base.replace("TARGET", "publisher: other/x"));
    assert_eq!(acyclic.routes.len(), 4);
}

/// Loads a configuration, and returns what that logs.
fn load_with_log(yaml: &str) -> (Wiring<u64>, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let logger = tracing_subscriber::fmt().with_writer(file.reopen().unwrap());
    let wiring = tracing::subscriber::with_default(logger.finish(), || load(yaml));
    (wiring, std::fs::read_to_string(file).unwrap())
}

#[test]
fn wildcards_of_other_systems_are_plain_names_and_get_a_hint() {
    let with = |filter| include_str!("every_key.yaml").replace("shop/orders", filter);
    let has_hint = |text: &str| text.contains("from.subscription: ") && text.contains("shop/**");
    for filter in ["shop/#", "shop/+/new", "shop.>", "shop/orders.>"] {
        let (wiring, log) = load_with_log(&with(filter));
        assert!(has_hint(&log), "{filter}: {log}");
        let mut routes = wiring.routes.values();
        assert!(
            routes.any(
                |route| matches!(route, Route::Inbound { filter: kept, .. } if kept == filter)
            )
        );
    }
    let error = refusal(&with("shop.*"));
    assert!(has_hint(&error), "{error}");
    for filter in ["shop/c#", "shop/a+b", "shop/v1.2/*"] {
        assert_eq!(load_with_log(&with(filter)).1, "");
    }
}

fn with_delay(text: &str) -> String {
    format!("topics: {{t: {{policies: {{redelivery: {{delay: {text}}}}}}}}}")
}

#[test]
fn a_capital_m_is_refused_as_ambiguous() {
    for text in ["2M", "1h 2M", "2 M"] {
        let why = refusal(&with_delay(text));
        assert!(why.contains("write min or months"), "{text}: {why}");
    }
    let yaml = "groups: {g: {topics: {t: {policies: {ack_propagation: {timeout: 2M}}}}}}";
    assert!(refusal(yaml).contains("ambiguous"));
    for (text, seconds) in [("2months", 2 * 2_630_016), ("2min", 120), ("2m", 120)] {
        let wiring = load(&with_delay(text));
        let delay = wiring.global["t"].topic().options().redelivery_delay;
        assert_eq!(delay, Duration::from_secs(seconds), "{text}");
    }
}

#[test]
fn a_duration_is_refused_for_its_size_and_not_for_its_digits() {
    let wiring = load(&with_delay("1000000000ns 1000000us 1000ms"));
    let delay = wiring.global["t"].topic().options().redelivery_delay;
    assert_eq!(delay, Duration::from_secs(3));
    for text in [
        "18446744073709551615s 1000ms",
        "18446744073709551615s1000ms",
        "18446744073709551615.5s 500 ms 1x",
    ] {
        assert!(refusal(&with_delay(text)).contains("too many digits"));
    }
    refusal(&with_delay("18446744073709551615s 1000000000.5ns"));
}

#[test]
fn a_section_without_a_value_has_its_defaults() {
    let sections = "topics:\nexporters:\nreceivers:\nroutes:\n";
    let nested = format!(
        "groups:\n  a:\n  b:\n    {}",
        sections.replace('\n', "\n    ")
    );
    for yaml in ["", "# nothing\n", sections, "engine:\ngroups:\n", &nested] {
        assert!(load(yaml).routes.is_empty(), "{yaml}");
    }
    let yaml = "
topics:
  a:
    policies:
  b:
    policies: {balanced: , broadcast: , ack_propagation: , redelivery: }
";
    let defaults = TopicOptions::new(Mode::Mixed).capacity(128);
    for binding in load(yaml).global.values() {
        assert_eq!(binding.topic().options(), defaults);
    }
}

#[test]
fn a_file_reads_alike_however_it_was_saved_or_the_error_names_the_cause() {
    let folder = tempfile::tempdir().unwrap();
    let toml = "# caf\u{e9}\n[topics.jobs]\npolicies.balanced.queue_capacity = 7\n";
    let yaml = "# caf\u{e9}\ntopics:\n  jobs:\n    policies: {balanced: {queue_capacity: 7}}\n";
    for (name, text) in [("hub.TOML", toml), ("hub.yml", yaml)] {
        let path = folder.path().join(name);
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            Config::from_file(&path)
        };
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(order).collect()
        };
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            for bytes in [text.as_bytes(), marked.as_bytes(), &utf16(&marked, order)] {
                let wiring = read(bytes).unwrap().apply(&Hub::<u64>::new()).unwrap();
                assert_eq!(wiring.global["jobs"].topic().options().balanced_capacity, 7);
            }
            let error = read(&utf16(text, order)).unwrap_err().to_string();
            assert!(error.contains("UTF-16") && error.contains(name), "{error}");
        }
        let latin: Vec<_> = text.chars().map(|char| char as u8).collect();
        assert!(
            read(&latin)
                .unwrap_err()
                .to_string()
                .starts_with("line 1 is not UTF-8")
        );
        let error = read(text.replace('7', "-7").as_bytes()).unwrap_err();
        assert_eq!(
            error.problems[0].0,
            "topics.jobs.policies.balanced.queue_capacity"
        );
    }
    let error = Config::from_file(folder.path().join("absent.yaml")).unwrap_err();
    assert!(error.to_string().contains("absent.yaml"));
}
