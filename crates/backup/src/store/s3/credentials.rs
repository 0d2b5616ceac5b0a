//! Gets credentials from the source that the URL and the `AWS_*` variables select.

use std::sync::Arc;
use std::time::Duration;

use cetera_archive::store::StoreErrorKind;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::{BackoffConfig, RetryConfig};

use super::settings::{Environment, Settings};
use super::transport::{RETRIES, Route, Transport};
use crate::location::Bucket;
use crate::store::failure::Failure;

/// Shorter than the timeout of a request, so that a silent source is not blamed on the store.
const FETCH_TIMEOUT: Duration = Duration::from_secs(13);

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const WEB_TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const CONTAINER_TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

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

/// Options for the S3 builder, each with its value if it is set.
type Options = Vec<(Key, Option<String>)>;

/// The builder falls back to the instance metadata service unless another source is complete, so every branch but the
/// first must return a complete source or fail.
fn select(bucket: &Bucket, settings: &Settings, env: &Environment) -> Result<(Source, Options), String> {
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
        let options = vec![
            (Key::WebIdentityTokenFile, Some(token_file.clone())),
            (Key::RoleArn, Some(needs("AWS_ROLE_ARN", WEB_TOKEN_FILE)?)),
            (Key::RoleSessionName, env.get("AWS_ROLE_SESSION_NAME")),
            (Key::StsEndpoint, Some(settings.sts_endpoint(env)?)),
        ];
        Ok((Source::WebIdentity { token_file }, options))
    } else if let Some(path) = env.get(RELATIVE_URI) {
        if !path.starts_with('/') || !path.bytes().all(|it| it.is_ascii_alphanumeric() || b"/-._~%?=&".contains(&it)) {
            return Err(format!("{RELATIVE_URI} must be a URL path that starts with /"));
        }
        Ok((Source::Container { token_file: None }, vec![(Key::ContainerCredentialsRelativeUri, Some(path))]))
    } else if let Some(url) = env.endpoint(&[FULL_URI])? {
        let token_file = Some(needs(CONTAINER_TOKEN_FILE, FULL_URI)?);
        let options = vec![
            (Key::ContainerCredentialsFullUri, Some(url)),
            (Key::ContainerAuthorizationTokenFile, token_file.clone()),
        ];
        Ok((Source::Container { token_file }, options))
    } else {
        Err(format!(
            "no S3 credentials: set {KEY_ID} and {SECRET}, or {WEB_TOKEN_FILE} and AWS_ROLE_ARN, or add \
             credentials=instance to the URL's parameters to use the instance metadata service"
        ))
    }
}

impl Credentials {
    pub(super) fn new(
        bucket: &Bucket,
        settings: &Settings,
        env: &Environment,
        transport: Transport,
    ) -> Result<Self, String> {
        let (source, mut options) = select(bucket, settings, env)?;
        let transport = match source {
            Source::Static | Source::WebIdentity { .. } => transport,
            // These agents are local. A proxy would see the token, or return its own host's credentials.
            Source::Container { .. } | Source::Instance => {
                Transport::new(env.get("AWS_CA_BUNDLE").as_deref(), Route::Direct)?
            }
        };
        options.push((Key::MetadataEndpoint, env.endpoint(&["AWS_EC2_METADATA_SERVICE_ENDPOINT"])?));
        let backoff = BackoffConfig { max_backoff: Duration::from_millis(300), ..BackoffConfig::default() };
        // The builder is the only public way to the library's credential providers.
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&bucket.name)
            .with_http_connector(transport)
            .with_retry(RetryConfig { backoff, max_retries: RETRIES, ..RetryConfig::default() });
        for (key, value) in options.into_iter().filter_map(|(key, value)| Some((key, value?))) {
            builder = builder.with_config(key, value);
        }
        let store = builder.build().map_err(|_| "cannot set up the S3 credentials; check the AWS_* variables")?;
        Ok(Self { provider: store.credentials().clone(), source })
    }

    /// Fetches credentials unless they are cached.
    pub(super) async fn get(&self) -> Result<Arc<AwsCredential>, Failure> {
        let (name, token_file) = match &self.source {
            Source::Static => ("the environment", None),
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
            if is_valid { Ok(credential) } else { Err(Failure::unavailable("the response is malformed")) }
        };
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch).await;
        let fetched = fetched.unwrap_or_else(|_| Err(Failure::unavailable("timed out")));
        fetched.map_err(|failure| failure.unrelated().context(format_args!("cannot get credentials from {name}")))
    }
}

/// `object_store` panics on a credential that it cannot put in a header.
fn is_header_value(text: &str) -> bool {
    !text.contains(char::is_control)
}
