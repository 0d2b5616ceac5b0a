//! Loads one port's TLS configuration and keeps it up to date with its files.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use cetera_pki::verify::{Allowed, Check, Trust};
use cetera_pki::{Authorities, Content, KeyPair, LoadError, Revoked, Source, format_time};
use rustls::pki_types::ServerName;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ClientConnection, ServerConfig, StreamOwned};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsConnector, client, rustls};

use crate::expiry::{self, Expiry};
use crate::generated::Made;
use crate::suites::Protocols;
use crate::watched::Watched;
use crate::{Notice, Port, Say, Settings, reason};

/// The interval between expiry warnings.
const REMIND_EVERY: Duration = Duration::from_secs(24 * 3600);

/// The TLS configuration of one port. Cheap to clone.
#[derive(Clone)]
pub struct Tls(Arc<Inner>);

struct Inner {
    settings: Settings,
    protocols: Protocols,
    /// The server certificate. Outbound connections also use it, unless `shown_to_servers` is set.
    shown: Option<Watched<KeyPair>>,
    shown_to_servers: Option<Watched<KeyPair>>,
    authorities: Option<Watched<Authorities>>,
    revoked: Option<Watched<Revoked>>,
    allowed: Arc<Allowed>,
    /// A generated certificate that has not been saved yet.
    made: Mutex<Option<Made>>,
    /// Overrides the host name when verifying servers.
    server_name: OnceLock<String>,
    accepts_any_server: AtomicBool,
    /// The time of the next reminder, and the step that the last one took.
    reminder: Mutex<(Instant, Option<Renewal>)>,
    say: Say,
}

/// The steps that renew a generated certificate, in order.
#[derive(Copy, Clone, Eq, Ord, PartialEq, PartialOrd)]
enum Renewal {
    Announce,
    Replace,
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Tls").field(&self.0.settings).finish()
    }
}

impl Tls {
    /// Loads the files in `settings`. `say` receives notices now and during later handshakes.
    ///
    /// # Errors
    /// Returns a one-line message that names the file or setting at fault.
    pub fn load(settings: Settings, say: Say) -> Result<Tls, String> {
        settings.check()?;
        let mut skipped = Vec::new();
        let Settings { cipher_suites, min_version, max_version, .. } = &settings;
        let protocols = Protocols::read(cipher_suites, min_version, max_version, &mut skipped)?;
        if !skipped.is_empty() {
            say(&Notice::Skipped(skipped));
        }
        say_what_is_odd(&settings, &say);
        let named = |prefix: &str, error: LoadError| {
            let kind = match error.content {
                Content::Certificate => "cert",
                Content::Key => "key",
                Content::Authorities => "trusted-ca",
                Content::Revocations => "crl",
            };
            format!("{}: {error}", settings.flag(&format!("{prefix}{kind}")))
        };
        let pair = |sources| Watched::new(sources, &say, |[cert, key]| KeyPair::load(cert, key));
        let given_pair = |prefix, files: [&String; 2]| pair(files.map(Source::file)).map_err(|e| named(prefix, e));
        let mut made = None;
        let shown = match &settings.generated {
            Some(generated) if settings.is_generated() => {
                made = generated.make()?;
                let sources = match &made {
                    None => [generated.certificate(), generated.key()].map(Source::file),
                    Some(made) => [made.text(), made.text()].map(Source::text),
                };
                Some(pair(sources).map_err(|error| error.message)?)
            }
            _ if settings.is_empty() => None,
            _ => Some(given_pair("", [&settings.cert, &settings.key])?),
        };
        let shown_to_servers = match settings.client_cert.is_empty() {
            true => None,
            false => Some(given_pair("client-", [&settings.client_cert, &settings.client_key])?),
        };
        let inner = Inner {
            shown,
            shown_to_servers,
            authorities: of_file(&settings.ca, &say, Authorities::load).map_err(|error| named("", error))?,
            revoked: of_file(&settings.crl, &say, Revoked::load).map_err(|error| named("", error))?,
            allowed: Arc::new(Allowed {
                common_names: settings.allowed_common_names.clone(),
                hosts: settings.allowed_hostnames.clone(),
            }),
            made: Mutex::new(made),
            server_name: OnceLock::new(),
            accepts_any_server: AtomicBool::new(false),
            reminder: Mutex::new((Instant::now(), None)),
            settings,
            protocols,
            say,
        };
        inner.remind();
        Ok(Tls(Arc::new(inner)))
    }

    /// Returns whether there is a server certificate. Outbound connections do not need one.
    pub fn can_listen(&self) -> bool {
        self.0.shown.is_some()
    }

    /// Returns the common name of the certificate used for outbound connections, if any.
    pub fn common_name(&self) -> Option<String> {
        let pair = self.0.shown_to_servers.as_ref().or(self.0.shown.as_ref())?;
        Some(pair.get(&self.0.say).leaf.identity.common_name.clone())
    }

    /// Returns the certificates and CAs in use, after renewing a generated certificate that needs it.
    pub fn expiries(&self) -> Vec<Expiry> {
        self.0.remind();
        self.0.expiries()
    }

    pub fn port(&self) -> Port {
        self.0.settings.port
    }

    /// Saves a generated certificate for the next start. This is separate from loading, when the data directory may not
    /// exist yet.
    pub fn keep_generated(&self) -> Result<(), String> {
        let made = self.0.made.lock().unwrap_or_else(PoisonError::into_inner).take();
        match (&self.0.settings.generated, made) {
            (Some(generated), Some(made)) => generated.keep(&made),
            _ => Ok(()),
        }
    }

    /// Verifies server certificates against `name` instead of the dialed host. Use this when host names come from an
    /// untrusted source. Only the first call has an effect.
    pub fn expect_server_name(&self, name: &str) {
        let _ = self.0.server_name.set(name.to_owned());
    }

    /// Stops verifying server certificates, for `--insecure-skip-tls-verify`.
    pub fn accept_any_server(&self) {
        self.0.accepts_any_server.store(true, Ordering::Relaxed);
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Returns the configuration and the verifier for one inbound connection.
    pub(crate) fn for_caller(&self) -> io::Result<(Arc<ServerConfig>, Option<Arc<Check>>)> {
        let inner = &*self.0;
        inner.remind();
        let Protocols { provider, versions } = &inner.protocols;
        let shown = inner.shown.as_ref().ok_or_else(|| io::Error::other("KeyFile and CertFile are not presented"))?;
        let builder = ServerConfig::builder_with_provider(Arc::clone(provider))
            .with_protocol_versions(versions)
            .map_err(io::Error::other)?;
        let check = inner.asks_callers().then(|| Check::of_client(inner.trust()));
        let builder = match &check {
            Some(check) => builder.with_client_cert_verifier(Arc::clone(check) as _),
            None => builder.with_no_client_auth(),
        };
        let pair = shown.get(&inner.say);
        let mut config = builder.with_cert_resolver(pair.resolver());
        config.alpn_protocols = inner.alpn();
        // Session resumption would bypass the certificate checks, and Go clients do not request it.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok((Arc::new(config), check))
    }

    /// Returns the configuration and the verifier for one connection to `host`.
    fn for_server(&self, host: &str) -> io::Result<(ServerName<'static>, Arc<ClientConfig>, Arc<Check>)> {
        let inner = &*self.0;
        let host = inner.server_name.get().map_or(host, String::as_str);
        let Protocols { provider, versions } = &inner.protocols;
        // Self-signed peers cannot verify each other.
        let is_unverified = inner.settings.is_generated() || inner.accepts_any_server.load(Ordering::Relaxed);
        let check = Check::of_server((!is_unverified).then(|| inner.trust()), host);
        let builder = ClientConfig::builder_with_provider(Arc::clone(provider))
            .with_protocol_versions(versions)
            .map_err(io::Error::other)?;
        let pair = inner.shown_to_servers.as_ref().or(inner.shown.as_ref()).map(|pair| pair.get(&inner.say));
        let (name, mut config) = check.client_config(builder, pair.as_deref());
        config.alpn_protocols = inner.alpn();
        Ok((name, Arc::new(config), check))
    }

    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        stream: S,
    ) -> io::Result<client::TlsStream<S>> {
        let (name, config, check) = self.for_server(host)?;
        TlsConnector::from(config).connect(name, stream).await.map_err(|error| explained(error, &check))
    }

    pub fn connect_blocking<S: io::Read + io::Write>(
        &self,
        host: &str,
        mut stream: S,
    ) -> io::Result<StreamOwned<ClientConnection, S>> {
        let (name, config, check) = self.for_server(host)?;
        let mut connection = ClientConnection::new(config, name).map_err(io::Error::other)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut stream).map_err(|error| explained(error, &check))?;
        }
        Ok(StreamOwned::new(connection, stream))
    }
}

impl Inner {
    fn alpn(&self) -> Vec<Vec<u8>> {
        self.settings.protocols.iter().map(|name| name.as_bytes().to_vec()).collect()
    }

    fn asks_callers(&self) -> bool {
        let Settings { port, ca, client_cert_auth, .. } = &self.settings;
        // Generated peer certificates have no CA to verify them.
        (!ca.is_empty() || *client_cert_auth) && !(*port == Port::Peer && self.settings.is_generated())
    }

    fn trust(&self) -> Trust {
        let authorities = match &self.authorities {
            Some(watched) => watched.get(&self.say),
            None => Authorities::of_system(),
        };
        let revoked = self.revoked.as_ref().map(|watched| watched.get(&self.say));
        Trust { authorities, revoked, allowed: Arc::clone(&self.allowed) }
    }

    /// Returns the step that a generated certificate needs now.
    fn due_renewal(&self) -> Option<Renewal> {
        let pair = self.shown.as_ref().filter(|_| self.settings.is_generated())?.get(&self.say);
        let is_soon = expiry::is_soon(&pair.leaf);
        // A client that trusts a self-signed certificate accepts no other, even for the same key. Peers verify nothing.
        if expiry::is_over(&pair.leaf) || is_soon && self.settings.port == Port::Peer {
            return Some(Renewal::Replace);
        }
        is_soon.then_some(Renewal::Announce)
    }

    fn renew(&self, step: Renewal) {
        let Some((generated, shown)) = self.settings.generated.as_ref().zip(self.shown.as_ref()) else { return };
        if step == Renewal::Announce {
            if let Err(error) = generated.announce() {
                (self.say)(&Notice::Renewed { file: generated.next().display().to_string(), error: Some(error) });
            }
            return;
        }
        let renewed = generated.renew().and_then(|made| {
            let pair = made.pair()?;
            // Use it even if the disk is full.
            let saved = generated.keep(&made);
            shown.replace(pair);
            saved
        });
        (self.say)(&Notice::Renewed { file: generated.certificate().display().to_string(), error: renewed.err() });
    }

    /// Renews a generated certificate and reports the expiring ones, once a day and when a renewal step becomes due.
    fn remind(&self) {
        let (due, now) = (self.due_renewal(), Instant::now());
        {
            let mut reminder = self.reminder.lock().unwrap_or_else(PoisonError::into_inner);
            let (next, done) = *reminder;
            if now < next && due <= done {
                return;
            }
            *reminder = (now + REMIND_EVERY, due);
        }
        if let Some(step) = due {
            self.renew(step);
        }
        for expiry in self.expiries().into_iter().filter(|expiry| expiry.is_soon) {
            let (at, past) = (format_time(expiry.not_after), expiry.seconds_left() < 0);
            (self.say)(&Notice::Ends { file: expiry.file, subject: expiry.subject, at, past });
        }
    }

    fn expiries(&self) -> Vec<Expiry> {
        let settings = &self.settings;
        let shown = match settings.generated_files() {
            Some((flag, [certificate, _])) => (flag.to_owned(), certificate.display().to_string()),
            None => (settings.flag("cert"), settings.cert.clone()),
        };
        let names = [shown, (settings.flag("client-cert"), settings.client_cert.clone())];
        let pairs = [&self.shown, &self.shown_to_servers].map(|pair| pair.as_ref().map(|pair| pair.get(&self.say)));
        let (mut own, mut expiries) = (Vec::new(), Vec::new());
        for ((flag, file), pair) in names.iter().zip(&pairs) {
            let chain = pair.as_deref().map(expiry::chain).unwrap_or_default();
            expiries.extend(chain.iter().map(|cert| Expiry::of(flag, file, cert)));
            own.extend(chain);
        }
        let is_ignored = settings.port == Port::Peer && settings.is_generated();
        if let Some(bundle) = self.authorities.as_ref().filter(|_| !is_ignored).map(|it| it.get(&self.say)) {
            let authorities = expiry::authorities(&bundle.certificates, &own).into_iter();
            expiries.extend(authorities.map(|cert| Expiry::of(&settings.flag("trusted-ca"), &settings.ca, cert)));
        }
        expiries
    }
}

fn of_file<T: 'static>(
    file: &str,
    say: &Say,
    load: fn(&Source) -> Result<T, LoadError>,
) -> Result<Option<Watched<T>>, LoadError> {
    (!file.is_empty()).then(|| Watched::new([Source::file(file)], say, move |[source]| load(source))).transpose()
}

fn say_what_is_odd(settings: &Settings, say: &Say) {
    let Settings { port, ca, client_cert_auth, generated, cert, crl, .. } = settings;
    let asks = !ca.is_empty() || *client_cert_auth;
    if generated.is_some() && !settings.is_generated() {
        say(&Notice::Odd("ignoring auto TLS since certs given"));
    }
    if settings.is_generated() && *port == Port::Peer && asks {
        say(&Notice::Odd(
            "ignoring --peer-trusted-ca-file and --peer-client-cert-auth: --peer-auto-tls does not verify peers",
        ));
    }
    if !cert.is_empty() && *port == Port::Peer && !asks {
        say(&Notice::Odd("the peer port accepts unauthenticated connections; set --peer-trusted-ca-file"));
    }
    if !crl.is_empty() && !asks {
        say(&Notice::Odd(
            "the certificate revocation list has no effect: without a trusted CA file, clients send no certificate",
        ));
    }
}

/// Describes a handshake error, preferring the verifier's reason to the less specific one from rustls.
pub(crate) fn explained(error: io::Error, check: &Check) -> io::Error {
    let text = match check.refusal() {
        Some(refusal) => format!("tls: {refusal}"),
        None => reason::of(&error),
    };
    io::Error::new(error.kind(), text)
}
