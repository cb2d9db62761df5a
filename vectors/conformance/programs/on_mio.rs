//! The mio driver as a program under test. README.md describes its arguments.

use std::io::{read_to_string, stdin};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use tidings_mio::files::NodeConfig;
use tidings_mio::tidings::call::{Call, CallError};
use tidings_mio::tidings::latest::Change;
use tidings_mio::{Node, NodeError, NodeId, PassOptions, Reader, RealmId, Sources, Start};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let outcome = match &arguments[..] {
        [role, file, subject, rest @ ..] => play(role, file, subject, rest.first()),
        _ => Err("usage: on_mio ROLE INVITATION SUBJECT [FILTER | KEY | ID]".into()),
    };
    let outcome = outcome.inspect_err(|error| eprintln!("{error}"));
    ExitCode::from(u8::from(outcome.is_err()))
}

fn play(role: &str, file: &str, subject: &str, extra: Option<&String>) -> Outcome {
    let mut config = NodeConfig::load(file)?;
    match (role, extra) {
        ("sign", Some(id)) => {
            let (site, options) = (std::fs::read_to_string(file)?, PassOptions::new([subject]));
            let pass = tidings_mio::invite(&site, NodeId::from_hex(id)?, &options)?;
            println!("{pass}");
            return Ok(());
        }
        ("send", Some(filter)) => config.unsealed = vec![filter.clone()],
        ("follow", Some(key)) => config.key = Some(key.into()),
        _ => {}
    }
    let node = Node::open(config)?;
    let history = || node.read(subject, Sources::Invited).since(Start::Oldest);
    match (role, extra) {
        ("send", _) => {
            for line in stdin().lines() {
                node.send(subject, &line?)?;
            }
        }
        ("submit", _) => {
            for line in stdin().lines() {
                node.submit(subject, &line?)?;
            }
        }
        ("follow", _) => read(history().start()?, false)?,
        ("resume", _) => {
            let news = history().until_now().resume(format!("{file}.position"));
            read(news.start()?, true)?;
        }
        ("work", _) => work(node.read(subject, Sources::Invited).worker().start()?)?,
        ("view", _) => view(&node, subject)?,
        ("serve", _) => serve(&node, subject)?,
        ("call", Some(id)) => call(&node, subject, NodeId::from_hex(id)?)?,
        _ => return Err(format!("unknown role {role}").into()),
    }
    Ok(node.finish()?)
}

fn read(mut reader: Reader, commits: bool) -> Outcome {
    let mut outcome = Ok(());
    loop {
        match reader.next_fact() {
            Ok(Some(fact)) => println!("{}", fact.decode::<&str>()?),
            Ok(None) => return outcome,
            Err(error @ NodeError::PossibleLoss(_)) => {
                eprintln!("{error}");
                outcome = Err("the output is incomplete".into());
                continue;
            }
            Err(error) => return Err(error.into()),
        }
        if commits {
            reader.commit()?;
        }
    }
}

fn work(mut worker: Reader) -> Outcome {
    let stop = thread::spawn(|| read_to_string(stdin()));
    worker.set_timeout(Duration::from_millis(100));
    eprintln!("working");
    while !stop.is_finished() {
        let job = match worker.next_fact() {
            Err(NodeError::TimedOut) => continue,
            job => job?.ok_or("the node has closed")?,
        };
        thread::sleep(Duration::from_millis(20));
        println!("{}", job.decode::<&str>()?);
    }
    Ok(())
}

fn view(node: &Node, filter: &str) -> Outcome {
    let state = node.latest(filter, Sources::Invited)?;
    while let Some(change) = state.changed()? {
        match change {
            Change::Set(fact) => println!("{} is {}", fact.topic(), fact.decode::<&str>()?),
            Change::Removed(topic) => println!("{topic} is gone"),
            Change::Status(status) => println!("{status}"),
            other => println!("loss: {other:?}"),
        }
    }
    Ok(())
}

fn serve(node: &Node, procedure: &str) -> Outcome {
    let (realm, within) = (RealmId::of_name("demo"), Duration::from_secs(60));
    let service = node.serve(realm, procedure, within)?;
    let stop = thread::spawn(|| read_to_string(stdin()));
    eprintln!("serving");
    while !stop.is_finished() {
        let Some(request) = service.next(Duration::from_millis(100)) else {
            continue;
        };
        let body = str::from_utf8(request.body())?.to_owned();
        println!("{body}");
        request.reply(body)?;
    }
    Ok(())
}

fn call(node: &Node, procedure: &str, target: NodeId) -> Outcome {
    for line in stdin().lines() {
        let call = Call::new(RealmId::of_name("demo"), target, procedure, line?);
        let reply = loop {
            match node.call(&call) {
                Err(CallError::NoResponder) => thread::sleep(Duration::from_millis(100)),
                result => break result?,
            }
        };
        println!("{}", String::from_utf8(reply)?);
    }
    Ok(())
}
