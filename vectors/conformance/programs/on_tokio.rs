//! The tokio driver as a program under test. README.md describes its arguments.

use std::io::{read_to_string, stdin};
use std::process::ExitCode;
use std::time::Duration;

use tidings_tokio::files::NodeConfig;
use tidings_tokio::tidings::call::{Call, CallError};
use tidings_tokio::tidings::latest::Change;
use tidings_tokio::{Node, NodeError, NodeId, PassOptions, Reader, RealmId, Sources, Start};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let outcome = match &arguments[..] {
        [role, file, subject, rest @ ..] => play(role, file, subject, rest.first()).await,
        _ => Err("usage: on_tokio ROLE INVITATION SUBJECT [FILTER | KEY | ID]".into()),
    };
    let outcome = outcome.inspect_err(|error| eprintln!("{error}"));
    ExitCode::from(u8::from(outcome.is_err()))
}

async fn play(role: &str, file: &str, subject: &str, extra: Option<&String>) -> Outcome {
    let mut config = NodeConfig::load(file)?;
    match (role, extra) {
        ("sign", Some(id)) => {
            let (site, options) = (std::fs::read_to_string(file)?, PassOptions::new([subject]));
            let pass = tidings_tokio::invite(&site, NodeId::from_hex(id)?, &options)?;
            println!("{pass}");
            return Ok(());
        }
        ("send", Some(filter)) => config.unsealed = vec![filter.clone()],
        ("follow", Some(key)) => config.key = Some(key.into()),
        _ => {}
    }
    let node = Node::open(config).await?;
    let history = || node.read(subject, Sources::Invited).since(Start::Oldest);
    match (role, extra) {
        ("send", _) => {
            for line in stdin().lines() {
                node.send(subject, &line?).await?;
            }
        }
        ("submit", _) => {
            for line in stdin().lines() {
                node.submit(subject, &line?).await?;
            }
        }
        ("follow", _) => read(history().await?, false).await?,
        ("resume", _) => {
            let news = history().until_now().resume(format!("{file}.position"));
            read(news.await?, true).await?;
        }
        ("work", _) => work(node.read(subject, Sources::Invited).worker().await?).await?,
        ("view", _) => view(&node, subject).await?,
        ("serve", _) => serve(&node, subject).await?,
        ("call", Some(id)) => call(&node, subject, NodeId::from_hex(id)?).await?,
        _ => return Err(format!("unknown role {role}").into()),
    }
    Ok(node.finish().await?)
}

async fn read(mut reader: Reader, commits: bool) -> Outcome {
    let mut outcome = Ok(());
    loop {
        match reader.next_fact().await {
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

async fn work(mut worker: Reader) -> Outcome {
    let mut stop = tokio::task::spawn_blocking(|| read_to_string(stdin()));
    loop {
        let job = tokio::select! {
            _ = &mut stop => return Ok(()),
            job = worker.next_fact() => job?.ok_or("the node has closed")?,
        };
        tokio::time::sleep(Duration::from_millis(20)).await;
        println!("{}", job.decode::<&str>()?);
    }
}

async fn view(node: &Node, filter: &str) -> Outcome {
    let state = node.latest(filter, Sources::Invited).await?;
    while let Some(change) = state.changed().await {
        match change {
            Change::Set(fact) => println!("{} is {}", fact.topic(), fact.decode::<&str>()?),
            Change::Removed(topic) => println!("{topic} is gone"),
            Change::Status(status) => println!("{status}"),
            other => println!("loss: {other:?}"),
        }
    }
    Ok(())
}

async fn serve(node: &Node, procedure: &str) -> Outcome {
    let (realm, within) = (RealmId::of_name("demo"), Duration::from_secs(60));
    let service = node.serve(realm, procedure, within).await?;
    let mut stop = tokio::task::spawn_blocking(|| read_to_string(stdin()));
    eprintln!("serving");
    loop {
        let request = tokio::select! {
            _ = &mut stop => return Ok(()),
            request = service.next() => request.ok_or("the node has closed")?,
        };
        let body = str::from_utf8(request.body())?.to_owned();
        println!("{body}");
        request.reply(body)?;
    }
}

async fn call(node: &Node, procedure: &str, target: NodeId) -> Outcome {
    for line in stdin().lines() {
        let call = Call::new(RealmId::of_name("demo"), target, procedure, line?);
        let reply = loop {
            match node.call(&call).await {
                Err(CallError::NoResponder) => tokio::time::sleep(Duration::from_millis(100)).await,
                result => break result?,
            }
        };
        println!("{}", String::from_utf8(reply)?);
    }
    Ok(())
}
