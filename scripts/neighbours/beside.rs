//! Uses tidings beside sqlx, which also links SQLite, and beside two other users of rustls. One of
//! them, async-nats, enables the provider `ring`.

#![deny(deprecated)]

mod shared;

use shared::{Network, Result};
use sqlx::{Connection, SqliteConnection};

/// The certificate of the NATS server.
const CERTIFICATE: &str = "nats.pem";

#[tokio::main]
async fn main() -> Result {
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .ok();

    let [_, nats, monitoring] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: beside NATS_URL MONITORING_URL".into());
    };
    send_while_sqlx_writes().await?;
    connect_to_nats(nats).await?;
    fetch_over_https(monitoring).await?;
    shared::check_vectors()
}

async fn send_while_sqlx_writes() -> Result {
    let mut network = Network::start().await?;
    let mut db = SqliteConnection::connect("sqlite:numbers.db?mode=rwc").await?;
    let create = sqlx::query("CREATE TABLE numbers (number INTEGER)");
    create.execute(&mut db).await?;

    let mut transaction = db.begin().await?;
    for number in 1..=100 {
        network.store(number).await?;
        let insert = sqlx::query("INSERT INTO numbers VALUES (?)").bind(network.receive().await?);
        insert.execute(&mut *transaction).await?;
    }
    transaction.commit().await?;

    let select = sqlx::query_scalar("SELECT number FROM numbers ORDER BY rowid");
    let numbers: Vec<i64> = select.fetch_all(&mut db).await?;
    assert_eq!(numbers, Vec::from_iter(1..=100));
    println!("100 facts have passed through the outbox into sqlx");
    Ok(())
}

async fn connect_to_nats(url: &str) -> Result {
    let options = async_nats::ConnectOptions::new().add_root_certificates(CERTIFICATE.into());
    let client = options.require_tls(true).connect(url).await?;
    client.flush().await?;
    assert!(client.server_info().tls_required);
    println!("async-nats has connected to {url}");
    Ok(())
}

async fn fetch_over_https(url: &str) -> Result {
    let certificate = reqwest::Certificate::from_pem(&std::fs::read(CERTIFICATE)?)?;
    let client = reqwest::Client::builder().tls_certs_only([certificate]);
    let client = client.https_only(true).no_proxy().build()?;
    let response = client.get(format!("{url}/varz")).send().await?;
    assert_eq!(response.status(), 200);
    println!("reqwest has fetched {url}/varz");
    Ok(())
}
