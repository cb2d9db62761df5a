//! Reads `[station.backbone]`, which says how a station reaches and logs in to the NATS JetStream
//! servers that hold its logs (a *backbone*). It loads the login's secrets, and turns the settings
//! into those of the NATS driver.

use std::path::{Path, PathBuf};

use tidings::RealmId;
use tidings_common::formats::secret;
use tidings_nats::{Backbone, BackboneError, Credentials};

use super::BackboneSettings;
use crate::files::textfile;
use crate::files::tomlfile::{Context, Section};
use crate::settings::readers::{file_path, report_error};
use crate::terminal::exit::Failure;
use crate::values::realm;

const MAX_SECRET_BYTES: u64 = 64 * 1024;

/// The settings that have no flag.
#[derive(Clone, Debug, Default)]
pub(super) struct Connection {
    replicas: Option<usize>,
    domain: Option<String>,
    login: Option<Login>,
    root_certificates: Option<PathBuf>,
    client_certificate: Option<(PathBuf, PathBuf)>,
}

impl Connection {
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let login = self.login.iter().map(|login| &login.file);
        let client = self
            .client_certificate
            .iter()
            .flat_map(|(certificate, key)| [certificate, key]);
        login
            .chain(&self.root_certificates)
            .chain(client)
            .cloned()
            .collect()
    }
}

/// A login, and the file with its secret.
#[derive(Clone, Debug)]
struct Login {
    file: PathBuf,
    /// What the file held at the start.
    initial: Credentials,
}

impl Login {
    /// Reads the file again. If that fails, the initial secret may still be valid.
    fn current(&self) -> Credentials {
        let secret = match read_secret(&self.file) {
            Ok(secret) => secret,
            Err(failure) => {
                tracing::warn!(target: "tidings", "{failure}");
                return self.initial.clone();
            }
        };
        with_secret(self.initial.clone(), secret)
    }
}

impl BackboneSettings {
    pub(crate) fn read(
        station: &mut Section<'_>,
        folder: &Path,
        context: &mut Context<'_>,
    ) -> Self {
        let Some(mut table) = station.section("backbone", context) else {
            return Self::default();
        };
        let [root_certificates, certificate, key] = ["tls_ca", "tls_cert", "tls_key"]
            .map(|key| file_path(&mut table, key, folder, context, check_file));
        if certificate.is_some() != key.is_some() {
            context.report(
                &table.key("tls_cert"),
                "set both tls_cert and tls_key, or neither",
            );
        }
        let settings = Self {
            servers: table.list("servers", context, |text| {
                Backbone::new([text])
                    .map(|_| text.into())
                    .map_err(|error| error.to_string())
            }),
            realms: table.list("realms", context, realm::parse),
            name: table.text("name", context),
            batch_signatures: table.boolean("batch_signatures", context) == Some(true),
            plaintext: table.boolean("plaintext", context) == Some(true),
            connection: Connection {
                replicas: table.number("replicas", context),
                domain: table.text("domain", context),
                login: login(&mut table, folder, context),
                root_certificates,
                client_certificate: certificate.zip(key),
            },
        };
        table.end(context);
        // Flags may supply the servers and the realms, and may allow plaintext.
        if !settings.realms.is_empty() {
            let lenient = Self {
                plaintext: true,
                ..settings.clone()
            };
            report_error(context, &station.key("backbone"), lenient.fault());
        }
        settings
    }

    /// Why no station can join the listed servers with these settings, whatever its realms are.
    pub(crate) fn fault(&self) -> Option<BackboneError> {
        let check = |backbone: Backbone| backbone.realm(RealmId::of_name("any")).check();
        let checked = (!self.servers.is_empty()).then(|| self.build().and_then(check));
        checked?.err()
    }

    /// The result is not checked, because kept realms are added later.
    pub(crate) fn build(&self) -> Result<Backbone, BackboneError> {
        let backbone = Backbone::new(&self.servers)?
            .batch_signatures(self.batch_signatures)
            .allow_plaintext(self.plaintext);
        let mut backbone = self.realms.iter().copied().fold(backbone, Backbone::realm);
        if let Some(name) = &self.name {
            backbone = backbone.name(name);
        }
        if let Some(count) = self.connection.replicas {
            backbone = backbone.replicas(count);
        }
        if let Some(domain) = &self.connection.domain {
            backbone = backbone.domain(domain);
        }
        if let Some(login) = self.connection.login.clone() {
            backbone = backbone.credentials_from(move || login.current());
        }
        if let Some(file) = &self.connection.root_certificates {
            backbone = backbone.root_certificates(file);
        }
        if let Some((certificate, key)) = &self.connection.client_certificate {
            backbone = backbone.client_certificate(certificate, key);
        }
        Ok(backbone)
    }
}

/// Reads the login. Secrets have files of their own, so the configuration need not be private.
fn login(table: &mut Section<'_>, folder: &Path, context: &mut Context<'_>) -> Option<Login> {
    let user = table.text("user", context);
    if user.is_some() != context.has_key(&table.key("password_file")) {
        context.report(
            &table.key("user"),
            "set both user and password_file, or neither",
        );
    }
    let mut login = None;
    let password = Credentials::Password {
        user: user.unwrap_or_default(),
        password: String::new(),
    };
    for (key, kind) in [
        ("password_file", password),
        ("token_file", Credentials::Token(String::new())),
        ("nkey_file", Credentials::NKey(String::new())),
        ("creds_file", Credentials::Jwt(String::new())),
    ] {
        file_path(table, key, folder, context, |file| {
            let initial = with_secret(kind.clone(), read_secret(file)?);
            let file = file.into();
            match login.replace(Login { file, initial }) {
                Some(_) => Err(Failure::usage(
                    "the backbone has another login. keep only one",
                )),
                None => Ok(()),
            }
        });
    }
    login
}

fn with_secret(mut credentials: Credentials, secret: String) -> Credentials {
    if let Credentials::Password { password: text, .. }
    | Credentials::Token(text)
    | Credentials::NKey(text)
    | Credentials::Jwt(text) = &mut credentials
    {
        *text = secret;
    }
    credentials
}

fn read_secret(file: &Path) -> Result<String, Failure> {
    // No subcommand creates these files, so the advice for a missing key file does not apply.
    check_file(file)?;
    let text = secret::read_secret(file, "credentials", "", MAX_SECRET_BYTES)?;
    Ok(text.trim().to_owned())
}

fn check_file(file: &Path) -> Result<(), Failure> {
    let why = match std::fs::metadata(file) {
        Ok(metadata) if metadata.is_file() => return Ok(()),
        Ok(_) => "it is not a file. check the path".into(),
        Err(error) => textfile::describe(&error),
    };
    Err(Failure::usage(format!(
        "cannot use {}: {why}",
        file.display()
    )))
}
