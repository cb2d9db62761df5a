use super::*;

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

fn id(number: u8) -> SubkeyId {
    ([number; 8], NodeId::new([number; 32]))
}

/// A group with one key, whose bytes are all `secret`.
fn group(prefix: &str, policy: SealPolicy, number: u8, secret: u8) -> Subkeys {
    let (mut keys, subkey) = (Subkeys::default(), Subkey::from_bytes(&[secret; 32]));
    keys.add_group(realm(), prefix, policy);
    keys.insert((realm(), prefix), id(number), subkey).unwrap();
    keys
}

#[test]
fn a_second_save_keeps_the_earlier_keys_and_the_stricter_policy() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("audit.keys");
    for keys in [
        group("demo/acme", SealPolicy::Required, 1, 0x11),
        group("demo/acme", SealPolicy::Off, 2, 0x22),
        group("demo/acme/a \"b\"", SealPolicy::Off, 3, 0x33),
    ] {
        keys.save(&file).unwrap();
    }
    let clash = group("demo/acme", SealPolicy::Off, 1, 0x44).save(&file);
    assert!(clash.unwrap_err().to_string().contains("the same id"));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);

    let keys = Subkeys::load(&file).unwrap();
    let secrets = |topic| [1, 2, 3].map(|n| Some(keys.get(realm(), topic, &id(n))?.bytes()[0]));
    assert_eq!(secrets("demo/acme/news"), [Some(0x11), Some(0x22), None]);
    assert_eq!(secrets("demo/acme/a \"b\"/c"), [0x11, 0x22, 0x33].map(Some));
    assert_eq!(secrets("demo/acmes"), [None; 3]);
    let policy = |topic| keys.policy(realm(), topic);
    assert_eq!(policy("demo/acme/news"), Some(SealPolicy::Required));
    assert_eq!(policy("demo/acme/a \"b\""), Some(SealPolicy::Off));
}

#[test]
fn damage_is_refused_without_quoting_a_key() {
    let text = group("demo/acme", SealPolicy::Required, 1, 0xab).text();
    let spaced = text.replace(' ', " \t").replace('\n', " \r\n\r\n");
    for same in [spaced, text.replace('\n', "\r")] {
        assert_eq!(Subkeys::parse(&same).unwrap().text(), text);
    }
    for (damaged, why) in [
        (text.replacen("abab", "abac", 1), "checksum is wrong"),
        (text.replace("required", "off"), "checksum is wrong"),
        (text.replacen("abab", "ab", 1), "line 4 is damaged"),
        (text.replace("-v1", "-v2"), "a later release"),
        (
            text[..text.find("sha256").unwrap()].into(),
            "end is missing",
        ),
        (text.repeat(2), "cannot be joined"),
    ] {
        let message = Subkeys::parse(&damaged).unwrap_err();
        assert!(
            message.contains(why) && !message.contains("abab"),
            "{message}"
        );
    }
}
