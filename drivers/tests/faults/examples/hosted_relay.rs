//! The untrusted station of `tidings up` inside a program, for the table of promises.
//!
//! Usage: `hosted_relay tokio|mio FILE`, with the `station.toml` of `invite --untrusted`. SIGHUP
//! reads its rules again, and SIGTERM drains the station.

use std::error::Error;

use tidings_tokio::StationServerBuilder;
use tidings_tokio::station::{StationFile, StationLog};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, host, path] = &Vec::from_iter(std::env::args())[..] else {
        return Err("the arguments are tokio or mio, and a station.toml".into());
    };
    let (file, log) = (
        StationFile::load(path)?,
        StationLog::new(|entry| eprintln!("{entry}")),
    );
    if host == "mio" {
        let server = tidings_mio::StationServer::start(file.settings(&log)?)?;
        let reload = || {
            file.reload(&log, |rules| {
                server.with(|it, now| it.set_rules(now, rules))
            })
        };
        serve(&server.address(), || server.update_log(&log), reload).await?;
        server.drain();
    } else {
        let server = StationServerBuilder::from_file(&file, &log)?
            .start()
            .await?;
        let handle = server.handle();
        let reload = || {
            file.reload(&log, |rules| {
                handle.with(|it, now| it.set_rules(now, rules))
            })
        };
        serve(&server.address(), || server.update_log(&log), reload).await?;
        server.drain().await;
    }
    log.flush();
    Ok(())
}

/// Returns at SIGTERM.
async fn serve(
    address: &str,
    update_log: impl Fn(),
    reload: impl Fn() -> bool,
) -> std::io::Result<()> {
    let mut hangups = signal(SignalKind::hangup())?;
    let mut end = signal(SignalKind::terminate())?;
    let mut ticks = tokio::time::interval(StationLog::INTERVAL);
    println!("listening on {address}");
    loop {
        tokio::select! {
            _ = ticks.tick() => update_log(),
            _ = hangups.recv() => {
                reload();
            }
            _ = end.recv() => return Ok(()),
        }
    }
}
