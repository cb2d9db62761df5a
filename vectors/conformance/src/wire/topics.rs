//! Runs the test vectors in `topics.json`, which check which topics and filters are valid and which
//! of them match, and those in `names.json`, which check parsing and building structured topic
//! names of five segments.

use serde_json::{Value, json};
use tidings::topic::{self, NameFault, Tier, TopicName};

use crate::entry::{Error, Fields, Result, ensure, refused, unknown, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry.text("kind")? {
        "topic" => {
            let text = String::from_utf8(entry.bytes("hex")?)?;
            topic::check_topic(&text).map_err(|fault| refused(fault.text()))?;
            Ok(json!({ "segments": text.split('/').count() }))
        }
        "filter" => {
            let text = String::from_utf8(entry.bytes("hex")?)?;
            topic::check_filter(&text).map_err(|fault| refused(fault.text()))?;
            Ok(json!({ "segments": text.split('/').count(), "exact": !topic::has_wildcard(&text) }))
        }
        "match" => Ok(topic::matches(entry.text("filter")?, entry.text("topic")?).into()),
        "parse" => parse(entry),
        "build" => build(&entry["parts"]),
        other => unknown("kind", other),
    }
}

fn refusal(fault: NameFault) -> Error {
    refused(fault.text()).with("segment", fault.segment().map(|segment| segment.text()))
}

fn parse(entry: &Value) -> Result<Value> {
    let name = TopicName::parse(entry.text("text")?).map_err(refusal)?;
    entry.check("text", name.to_string())?;
    let tier = match name.tier() {
        Tier::Realm => "realm",
        Tier::Org => "org",
        _ => "app",
    };
    Ok(without_nulls(json!({
        "tier": tier, "realm": name.realm(), "org": name.org(), "app": name.app(),
        "domain": name.domain(), "name": name.name(), "version": name.version(),
    })))
}

fn build(parts: &Value) -> Result<Value> {
    let (realm, domain) = (parts.text("realm")?, parts.text("domain")?);
    let (name, version) = (parts.text("name")?, parts.int("version")?);
    let (org, app) = (|| parts.text("org"), || parts.text("app"));
    let (fact, hope) = match parts.text("tier")? {
        "realm" => (
            TopicName::realm_fact(realm, domain, name, version),
            TopicName::realm_hope(realm, domain, name, version),
        ),
        "org" => (
            TopicName::org_fact(realm, org()?, domain, name, version),
            TopicName::org_hope(realm, org()?, domain, name, version),
        ),
        "app" => (
            TopicName::app_fact(realm, org()?, app()?, domain, name, version),
            TopicName::app_hope(realm, org()?, app()?, domain, name, version),
        ),
        other => return unknown("tier", other),
    };
    ensure!(fact == hope, "the fact and hope builders disagree");
    Ok(fact.map_err(refusal)?.to_string().into())
}
