//! The flags of `tidings station`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use tidings::{SlowSubscribers, StationConfig};

use super::{Access, drill};
use crate::commands::monitor::RenewalMetrics;
use crate::settings::backbone::{BackboneSettings, Host};
use crate::settings::config::Config;
use crate::settings::flags::{AdmissionFlags, Flags, KeepFlags, WebSocketFlags};
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;
use crate::values::names::Names;
use crate::values::parse;

#[derive(Clone, Debug, Args)]
pub(crate) struct StationArgs {
    /// Read settings from the [station] table of this file; flags take precedence
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) config: Option<PathBuf>,
    /// On SIGHUP, read peers, trust, admission and permissions from the --config file again
    #[arg(long)]
    pub(super) reload: bool,
    /// Where to listen: tls://HOST:PORT, or tcp://HOST:PORT for this host only; port 0 picks a free
    /// port [default: tcp://127.0.0.1:7400]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<String>,
    /// The station's key file [default: a temporary key, or DIR/station.key with --keep]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) key: Option<PathBuf>,
    /// Keepalive interval, 1s to 1h; two missed answers close the link [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse::probe)]
    probe: Option<Duration>,
    /// Publications retained per topic for slow or returning subscribers [default: 10,000]
    #[arg(long, value_name = "N", value_parser = parse::within::<u32>(parse::count, 1..=10_000_000))]
    ring: Option<u32>,
    /// In a realm that is not kept: wait slows publishers down for a slow subscriber, and skip
    /// gives that subscriber a gap [default: wait]
    #[arg(long, value_name = "POLICY", value_parser = parse::slow_subscribers)]
    slow_subscribers: Option<SlowSubscribers>,
    /// Another station of the mesh: tls://NODEID@HOST:PORT, or tcp://NODEID@HOST:PORT on this host;
    /// repeatable; needs --key or --keep; the station skips its own address
    #[arg(long = "peer", value_name = "ADDRESS", value_delimiter = ',')]
    peers: Vec<String>,
    /// The name of the mesh; peers with different names refuse each other
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    mesh_name: Option<String>,
    /// Run a drill on a copy of the data: ignore peers and backbone, and listen only on loopback,
    /// on a free port unless a flag names one
    #[arg(long)]
    pub(crate) alone: bool,
    /// Serve /metrics, /healthz, /status and /members over HTTP, without authentication, such as on
    /// 127.0.0.1:7401; the last two answer only loopback
    #[arg(long, value_name = "HOST:PORT", value_parser = parse::socket_address)]
    metrics: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) websocket: Flags<WebSocketFlags>,
    #[command(flatten)]
    pub(crate) admission: Flags<AdmissionFlags>,
    #[command(flatten)]
    pub(crate) keep: Flags<KeepFlags>,
    #[command(flatten)]
    backbone: BackboneSettings,
    /// The realm of `tidings up`, which no accident may open.
    #[arg(skip)]
    pub(crate) private_realm: Option<String>,
    /// The rules in force, in which `up` may close that realm.
    #[arg(skip)]
    pub(crate) access: Access,
    /// What the folder of that realm knows, if it is on a backbone.
    #[arg(skip)]
    pub(crate) host: Option<Host>,
    /// The members of that realm, for the log and for `/status`.
    #[arg(skip)]
    pub(crate) names: Names,
    /// The metrics of that realm's renewal.
    #[arg(skip)]
    pub(crate) renewal: Option<RenewalMetrics>,
}

impl StationArgs {
    /// Loads the configuration file and overrides its settings with the flags.
    pub(crate) fn into_settings(self) -> Result<StationPart, Failure> {
        if self.reload && cfg!(not(unix)) {
            return Err(Failure::usage(
                "cannot use --reload: this system has no SIGHUP. restart the station to apply changes",
            ));
        }
        if self.reload && self.config.is_none() {
            return Err(Failure::usage(
                "cannot use --reload: there is no file to read. add --config FILE",
            ));
        }
        let config = match self.private_realm {
            // `check_private` says how to repair an emptied file of `up`.
            Some(_) => Config::load_or_default(self.config.as_deref())?,
            None => Config::load_station(self.config.as_deref())?,
        };
        let mut settings = config.station;
        if self.alone {
            drill::release_ports(&mut settings);
            drill::use_download(&mut settings, self.config.as_deref());
        }
        settings.key = self.key.or_else(|| settings.key.take());
        settings.listen = self.listen.or_else(|| settings.listen.take());
        settings.metrics = self.metrics.or(settings.metrics);
        settings.websocket.override_with(self.websocket.0)?;
        if let Some(ring) = self.ring {
            settings.limits.ring_items = usize::try_from(ring).unwrap_or(usize::MAX);
        }
        settings
            .core
            .set("probe_every", self.probe, StationConfig::probe_every);
        settings.core.set(
            "slow_subscribers",
            self.slow_subscribers,
            StationConfig::slow_subscribers,
        );
        settings.mesh_name = self.mesh_name.or(settings.mesh_name);
        if !self.peers.is_empty() {
            settings.peers = self.peers;
        }
        settings.admission.override_with(self.admission.0)?;
        settings.backbone.override_with(self.backbone);
        settings.host = self.host;
        let has_backbone = settings.backbone.is_requested();
        if has_backbone && self.private_realm.is_some() {
            // The folder of `up` names a data folder until it has saved its backbone.
            settings.admission.data = None;
        }
        settings.keep.override_with(self.keep.0, has_backbone)?;
        if self.alone {
            drill::isolate(&mut settings);
        }
        if let Some((key, why)) = settings.mistaken_rules().first() {
            let flag = key.replace('_', "-");
            return Err(Failure::usage(format!("cannot use --{flag}: {why}")));
        }
        if let Some(name) = &self.private_realm {
            let checked = settings.admission.check_private(name);
            checked.map_err(|why| Failure::usage(format!("cannot serve realm {name:?}: {why}")))?;
        }
        match settings.check_deployment().into_iter().next() {
            Some((_, why)) => Err(Failure::usage(why)),
            None => Ok(settings),
        }
    }
}
