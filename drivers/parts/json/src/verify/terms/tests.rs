use tidings::record::{RecordDraft, Statement, key_id};

use super::*;
use crate::term::write_term;
use crate::verify::tests::{key, line_with};
use crate::{Report, Verifier};

const DAY: u64 = 86_400_000;
const REALM_SEED: u8 = 9;

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

/// Follows what the issuer does to the node with seed 1.
struct Issuer(TermDraft);

impl Issuer {
    fn new() -> Self {
        let mut draft = TermDraft::new(key(1).node_id());
        draft.term.name = Some("alice".into());
        Self(draft)
    }

    /// Each of these returns the term of that day.
    fn admit(&mut self, day: u64) -> Record {
        let node = self.0.term.node;
        self.state(Statement::Member { node }, day)
    }

    fn revoke(&mut self, day: u64) -> Record {
        self.state(Statement::Tombstone(Subject::Member(self.0.term.node)), day)
    }

    fn report_theft(&mut self, since: u64, day: u64) -> Record {
        self.0.mark_stolen(WallMs::new(since * DAY));
        self.revoke(day)
    }

    fn state(&mut self, statement: Statement, day: u64) -> Record {
        let record = RecordDraft::new(realm(), statement, WallMs::new(day * DAY));
        self.0
            .reflect(&record.sign(&key(REALM_SEED)).unwrap(), true);
        self.sign(REALM_SEED, day)
    }

    fn sign(&self, seed: u8, day: u64) -> Record {
        let record = self.0.to_record(realm(), WallMs::new(day * DAY));
        record.sign(&key(seed)).unwrap()
    }
}

fn term(record: &Record) -> String {
    let mut line = Vec::new();
    write_term(&mut line, record);
    String::from_utf8(line).unwrap()
}

fn fact(seq: u64, millis: u64) -> String {
    line_with(1, seq, "paid", |draft| {
        draft.published_at = WallMs::new(millis);
    })
}

fn trusting() -> Verifier {
    Verifier::new()
        .any_publisher()
        .trust(realm(), key_id(&key(REALM_SEED)))
}

fn run(verifier: Verifier, text: &str) -> Result<Report, String> {
    let result = verifier.verify(text.as_bytes());
    result.map_err(|error| error.to_string())
}

fn invited(text: &str) -> Result<Report, String> {
    run(trusting().invited(), text)
}

#[track_caller]
fn fails(result: Result<Report, String>, line: u64, part: &str) {
    let message = result.unwrap_err();
    let is_it = message.starts_with(&format!("line {line}: ")) && message.contains(part);
    assert!(is_it, "{message}");
}

#[test]
fn a_fact_passes_up_to_five_minutes_outside_its_term() {
    let mut issuer = Issuer::new();
    issuer.admit(10);
    let record = issuer.revoke(20);
    let dated = |millis| invited(&(term(&record) + &fact(1, millis)));
    for millis in [10 * DAY - 300_000, 20 * DAY + 300_000] {
        let report = dated(millis).unwrap();
        assert_eq!((report.notices, report.terms), (0, vec![record.clone()]));
    }
    for millis in [10 * DAY - 300_001, 20 * DAY + 300_001] {
        fails(dated(millis), 2, "alice (");
    }
}

#[test]
fn a_newer_term_judges_every_fact_wherever_it_stands() {
    let mut issuer = Issuer::new();
    let export = term(&issuer.admit(10)) + &fact(1, 11 * DAY) + &fact(2, 13 * DAY);
    assert_eq!(invited(&export).unwrap().facts, 2);
    for (newer, reason) in [
        (issuer.revoke(12), "(outside_term)"),
        (issuer.report_theft(12, 14), "(stolen)"),
    ] {
        fails(invited(&(export.clone() + &term(&newer))), 3, reason);
        fails(invited(&(term(&newer) + &export)), 4, reason);
    }
}

#[test]
fn a_listed_key_fails_from_the_date_of_its_theft_and_needs_no_membership() {
    let mut issuer = Issuer::new();
    issuer.admit(10);
    let stolen = issuer.report_theft(12, 14);
    let listed = || trusting().publishers([key(1).node_id()]);
    let before = fact(1, DAY) + &fact(2, 11 * DAY);
    let after = before.clone() + &fact(3, 12 * DAY);
    assert_eq!(run(listed(), &after).unwrap().facts, 3);
    fails(run(listed(), &(term(&stolen) + &after)), 4, "(stolen)");
    let fetched = listed().verify_with(after.as_bytes(), &mut Stations(vec![stolen.clone()]));
    fails(fetched.map_err(|error| error.to_string()), 3, "(stolen)");
    for (verifier, text) in [(listed(), before), (trusting(), after)] {
        let report = run(verifier, &(term(&stolen) + &text)).unwrap();
        assert_eq!(report.remarks, [Remark::Stolen(stolen.clone())]);
    }
}

#[test]
fn a_fact_in_a_pause_between_two_memberships_fails() {
    let mut issuer = Issuer::new();
    let first = term(&issuer.admit(10));
    issuer.revoke(12);
    let again = term(&issuer.admit(14));
    let facts = [fact(1, 11 * DAY), fact(2, 13 * DAY), fact(3, 15 * DAY)].concat();
    fails(invited(&(first + &facts + &again)), 3, "(outside_term)");
}

#[test]
fn an_older_export_and_a_newer_one_pass_in_either_order() {
    let mut issuer = Issuer::new();
    let older = term(&issuer.admit(10)) + &fact(1, 11 * DAY);
    issuer.revoke(12);
    // The second issuer has forgotten the first membership, because its history has expired.
    for newest in [issuer.admit(100), Issuer::new().admit(100)] {
        let newer = term(&newest) + &fact(2, 101 * DAY);
        for text in [older.clone() + &newer, newer + &older] {
            let report = invited(&text).unwrap();
            assert_eq!((report.facts, report.terms), (2, vec![newest.clone()]));
        }
    }
}

#[test]
fn an_edited_term_fails_whoever_is_accepted() {
    let mut issuer = Issuer::new();
    let record = issuer.admit(10);
    let node = issuer.0.term.node;
    let member = RecordDraft::new(realm(), Statement::Member { node }, WallMs::new(DAY));
    let member = member.sign(&key(REALM_SEED)).unwrap();
    let [signed, member] =
        [&record, &member].map(|it| base16ct::lower::encode_string(it.as_bytes()));
    let [own, other] = [1, 2].map(|seed| format!("\"{}", key(seed).node_id()));
    for (from, to, why) in [
        ("alice", "carol", r#"its "name" differs"#),
        (r#""name":"alice","#, "", r#"its "name" is missing"#),
        (&own, &other, r#"its "publisher" differs"#),
        ("616c696365", "6361726f6c", "(signature_invalid)"),
        (&signed, &member, "its signed bytes are no term"),
        (&signed, "xy", r#""term" is not hex"#),
        (r#""term":"#, r#""terms":"#, r#"its "term" is missing"#),
        ("{", r#"{"role":"chief","#, r#""role" is not signed"#),
        ("{", r#"{"payload":1,"#, "a notice has the field"),
    ] {
        let text = fact(1, 11 * DAY) + &term(&record).replacen(from, to, 1);
        fails(run(Verifier::new().any_publisher(), &text), 2, why);
        fails(invited(&text), 2, why);
    }
}

#[test]
fn only_the_trusted_key_names_and_admits_a_publisher() {
    let mut issuer = Issuer::new();
    let genuine = term(&issuer.admit(10)) + &fact(1, 11 * DAY);
    issuer.0.term.name = Some("chief".into());
    let renamed = genuine.clone() + &term(&issuer.sign(1, 12));
    fails(invited(&renamed), 3, "not signed by a trusted realm key");
    let terms = run(trusting(), &renamed).unwrap().terms;
    let names = Vec::from_iter(terms.iter().map(|it| it.term().unwrap().name.as_deref()));
    assert_eq!(names, [Some("alice")]);
    assert_eq!(
        run(Verifier::new().any_publisher(), &renamed)
            .unwrap()
            .terms,
        []
    );

    let stranger = line_with(2, 1, "paid", |_| {});
    fails(invited(&(genuine.clone() + &stranger)), 3, "has no term");
    let elsewhere = line_with(1, 1, "paid", |draft| draft.realm = RealmId::of_name("test"));
    fails(invited(&(genuine + &elsewhere)), 3, "no key is trusted");
}

struct Stations(Vec<Record>);

impl Lookups for Stations {
    type Error = VerifyError;

    fn terms(&mut self, _: &[RecordKey]) -> Result<Vec<Record>, VerifyError> {
        Ok(self.0.clone())
    }
}

#[test]
fn a_fetched_term_counts_only_with_the_trusted_signature() {
    let mut issuer = Issuer::new();
    let (older, text) = (issuer.admit(10), fact(1, 11 * DAY));
    let forged = issuer.sign(1, 10);
    let stolen = issuer.report_theft(0, 12);
    let with = |text: &str, fetched: &Record| {
        let stations = &mut Stations(vec![fetched.clone()]);
        let result = trusting().invited().verify_with(text.as_bytes(), stations);
        result.map_err(|error| error.to_string())
    };
    assert_eq!(with(&text, &older).unwrap().facts, 1);
    fails(with(&text, &forged), 1, "has no term");
    fails(with(&(term(&older) + &text), &stolen), 2, "(stolen)");
    fails(with(&(term(&stolen) + &text), &older), 2, "(stolen)");
}

#[test]
fn dates_are_judged_after_they_have_moved_to_the_disk() {
    let mut terms = trusting().invited().terms;
    let text = fact(1, 11 * DAY);
    let signed = Line::parse(text.as_bytes()).unwrap().take_signed().unwrap();
    let mut publication = Publication::parse(&signed, Profile::ED25519).unwrap();
    for line in 1..=50_000 {
        publication.published_at = WallMs::new(if line == 49_999 { DAY } else { 11 * DAY });
        terms.add_fact(line, &publication).unwrap();
    }
    assert!(terms.dates.get_ref().is_rolled());
    let verdict = terms.finish(&mut Stations(vec![Issuer::new().admit(10)]));
    assert!(matches!(
        verdict,
        Err(VerifyError::Line { line: 49_999, .. })
    ));
}
