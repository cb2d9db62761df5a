//! The Rust client of the comparison. `processes.py` describes its argument and its output.

mod nats;
mod payload;
mod signing;
mod tidings;

use serde::Deserialize;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The fields of a job that this client needs.
#[derive(Deserialize)]
struct Job {
    system: String,
    role: String,
    address: String,
    certificate: Option<String>,
    outbox: String,
    service: String,
    count: u32,
    size: usize,
    nested: bool,
    at_once: usize,
}

fn main() -> Result {
    let job: Job = serde_json::from_str(&std::env::args().nth(1).ok_or("pass a job")?)?;
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(runtime.spawn(async move {
        match job.system.as_str() {
            "nats" | "signing" => nats::run(&job).await,
            _ => tidings::run(&job).await,
        }
    }))?
}

/// Prints a line, and waits for the driver's answer.
async fn report(line: &str) -> Result {
    println!("{line}");
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    Ok(())
}

/// Makes the job's calls, and checks each reply.
async fn call_all<F, R>(job: &Job, call: impl Fn(Vec<u8>) -> F) -> Result
where
    F: Future<Output = Result<R>>,
    R: AsRef<[u8]>,
{
    let call = &call;
    let callers = (0..job.at_once as u32).map(|first| async move {
        for number in (first..job.count).step_by(job.at_once) {
            let reply = call(payload::bytes(job, number)).await?;
            payload::check_bytes(job, number, reply.as_ref())?;
        }
        Result::Ok(())
    });
    futures_util::future::try_join_all(callers).await.map(drop)
}
