//! Configures the S3 client from the URL and the `AWS_*` variables. Errors name a variable but never quote its value.

use std::time::Duration;

use cetera_archive::store::StoreErrorKind;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredentialProvider};
use object_store::{BackoffConfig, Certificate, ClientOptions, RetryConfig};

use super::failure::Failure;
use crate::location::{Bucket, is_name, parse_endpoint};

/// With [`RETRIES`], reports an endpoint that drops packets within eight seconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
/// Enough for S3's occasional internal errors. The archiver retries longer outages itself.
const RETRIES: usize = 2;
/// S3 closes connections that are idle for about 20 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const WEB_TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const CONTAINER_TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

/// Looks up an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct Credentials {
    provider: AwsCredentialProvider,
    source: Source,
}

enum Source {
    Static,
    WebIdentity { token_file: String },
    Container { token_file: Option<String> },
    Instance,
}

pub(super) fn configure(bucket: &Bucket, variables: Variables) -> Result<(AmazonS3, Credentials), String> {
    let env = Environment(variables);
    let backoff = BackoffConfig { max_backoff: Duration::from_millis(300), ..BackoffConfig::default() };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        .with_retry(RetryConfig { backoff, max_retries: RETRIES, ..RetryConfig::default() })
        // Not every store implements DeleteObjects.
        .with_disable_bulk_delete(true);
    if let Some(region) = bucket.region.clone().or_else(|| env.get("AWS_REGION").or(env.get("AWS_DEFAULT_REGION"))) {
        if !is_name(&region) {
            return Err("AWS_REGION or AWS_DEFAULT_REGION is not a region name, such as us-east-1".to_owned());
        }
        builder = builder.with_region(region);
    }
    let endpoint = match &bucket.endpoint {
        None => env.endpoint(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"])?,
        endpoint => endpoint.clone(),
    };
    let is_plain = endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
    let (source, mut settings) = select_credentials(bucket, &env)?;
    settings.push((Key::Endpoint, endpoint));
    settings.push((Key::MetadataEndpoint, env.endpoint(&["AWS_EC2_METADATA_SERVICE_ENDPOINT"])?));
    for (key, value) in settings.into_iter().filter_map(|(key, value)| Some((key, value?))) {
        builder = builder.with_config(key, value);
    }

    // The caller limits the time of each request.
    let mut options = ClientOptions::new()
        .with_timeout_disabled()
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_pool_idle_timeout(IDLE_TIMEOUT)
        .with_allow_http(is_plain)
        // A minimal container has no CA certificates, and loading them would fail.
        .with_no_system_certificates(is_plain && matches!(source, Source::Static | Source::Instance));
    if let Some(path) = env.get("AWS_CA_BUNDLE") {
        let pem = std::fs::read(&path).map_err(|error| format!("cannot read AWS_CA_BUNDLE {path}: {error}"))?;
        let certificates = Certificate::from_pem_bundle(&pem).ok().filter(|bundle| !bundle.is_empty());
        let certificates = certificates.ok_or_else(|| format!("AWS_CA_BUNDLE {path} is not a PEM certificate file"))?;
        options = certificates.into_iter().fold(options, ClientOptions::with_root_certificate);
    }
    let store = builder.with_client_options(options).build().map_err(
        |_| "cannot load the CA certificates for S3; install the system's certificates or check AWS_CA_BUNDLE",
    )?;
    let provider = store.credentials().clone();
    Ok((store, Credentials { provider, source }))
}

/// Options for the S3 builder, each with its value if it is set.
type Settings = Vec<(Key, Option<String>)>;

/// The builder falls back to the instance metadata service unless another source is complete, so every branch but the
/// first must return a complete source or fail.
fn select_credentials(bucket: &Bucket, env: &Environment) -> Result<(Source, Settings), String> {
    let needs = |name: &str, by: &str| env.get(name).ok_or_else(|| format!("{by} is set, but {name} is not"));
    if bucket.instance_credentials {
        Ok((Source::Instance, Vec::new()))
    } else if env.get(KEY_ID).or(env.get(SECRET)).is_some() {
        needs(KEY_ID, SECRET).and(needs(SECRET, KEY_ID))?;
        let names = [(Key::AccessKeyId, KEY_ID), (Key::SecretAccessKey, SECRET), (Key::Token, "AWS_SESSION_TOKEN")];
        if let Some((_, name)) = names.iter().find(|(_, name)| env.get(name).is_some_and(|it| !is_header_value(&it))) {
            return Err(format!("{name} contains a line break or another control character"));
        }
        Ok((Source::Static, names.map(|(key, name)| (key, env.get(name))).into()))
    } else if let Some(token_file) = env.get(WEB_TOKEN_FILE) {
        let settings = vec![
            (Key::WebIdentityTokenFile, Some(token_file.clone())),
            (Key::RoleArn, Some(needs("AWS_ROLE_ARN", WEB_TOKEN_FILE)?)),
            (Key::RoleSessionName, env.get("AWS_ROLE_SESSION_NAME")),
            (Key::StsEndpoint, env.endpoint(&["AWS_ENDPOINT_URL_STS"])?),
        ];
        Ok((Source::WebIdentity { token_file }, settings))
    } else if let Some(path) = env.get(RELATIVE_URI) {
        if !path.starts_with('/') || !path.bytes().all(|it| it.is_ascii_alphanumeric() || b"/-._~%?=&".contains(&it)) {
            return Err(format!("{RELATIVE_URI} must be a URL path that starts with /"));
        }
        Ok((Source::Container { token_file: None }, vec![(Key::ContainerCredentialsRelativeUri, Some(path))]))
    } else if let Some(url) = env.endpoint(&[FULL_URI])? {
        let token_file = Some(needs(CONTAINER_TOKEN_FILE, FULL_URI)?);
        let settings = vec![
            (Key::ContainerCredentialsFullUri, Some(url)),
            (Key::ContainerAuthorizationTokenFile, token_file.clone()),
        ];
        Ok((Source::Container { token_file }, settings))
    } else {
        Err(format!(
            "no S3 credentials: set {KEY_ID} and {SECRET}, or {WEB_TOKEN_FILE} and AWS_ROLE_ARN, or add \
             credentials=instance to the URL's parameters to use the instance metadata service"
        ))
    }
}

impl Credentials {
    /// Fetches credentials unless they are cached, so that a failure is not blamed on the store.
    pub(super) async fn refresh(&self) -> Result<(), Failure> {
        let (name, token_file) = match &self.source {
            Source::Static => return Ok(()),
            Source::WebIdentity { token_file } => ("STS", Some(token_file)),
            Source::Container { token_file } => ("the container agent", token_file.as_ref()),
            Source::Instance => ("the instance metadata service", None),
        };
        let fetch = async {
            if let Some(path) = token_file {
                let denied = |cause| Failure::new(StoreErrorKind::Denied, format!("token file {path}: {cause}"));
                let token = std::fs::read_to_string(path).map_err(|error| denied(error.to_string()))?;
                if matches!(self.source, Source::Container { .. }) && !is_header_value(&token) {
                    return Err(denied("it contains a line break or another control character".to_owned()));
                }
            }
            let credential = self.provider.get_credential().await?;
            let is_valid = credential.token.iter().chain([&credential.key_id]).all(|it| is_header_value(it));
            if is_valid { Ok(()) } else { Err(Failure::unavailable("the response is malformed")) }
        };
        fetch.await.map_err(|failure| failure.context(format_args!("cannot get credentials from {name}")))
    }
}

struct Environment<'a>(Variables<'a>);

impl Environment<'_> {
    /// Ignores surrounding whitespace, such as the newline at the end of a Kubernetes Secret, and empty values.
    fn get(&self, name: &str) -> Option<String> {
        (self.0)(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// Returns the URL in the first of these variables that is set.
    fn endpoint(&self, names: &[&str]) -> Result<Option<String>, String> {
        let found = names.iter().find_map(|name| Some((name, self.get(name)?)));
        found.map(|(name, url)| parse_endpoint(&url).map_err(|cause| format!("{name} {cause}"))).transpose()
    }
}

/// `object_store` panics on a credential that it cannot put in a header.
fn is_header_value(text: &str) -> bool {
    !text.contains(char::is_control)
}
