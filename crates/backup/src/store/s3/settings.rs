//! Derives the endpoints from the URL and the `AWS_*` variables. Errors name a variable but never quote its value.

use url::{Host, Url};

use crate::location::{Addressing, Bucket, is_name, parse_endpoint};

const GENERIC_ENDPOINTS: [&str; 2] = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

/// Looks up an environment variable.
pub(in crate::store) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct Settings {
    pub(super) region: String,
    endpoint: String,
    /// The URL of the bucket with its name in the path.
    path_style: String,
    /// The URL of the bucket with its name in the host, unless the endpoint is an IP address.
    pub(super) virtual_hosted: Option<String>,
    /// Whether the endpoint's host starts with the bucket's name, as `backups.example.com` may by design or by chance.
    pub(super) is_ambiguous: bool,
}

impl Settings {
    pub(super) fn new(bucket: &Bucket, env: &Environment) -> Result<Self, String> {
        let region = bucket.region.clone().or_else(|| env.get("AWS_REGION").or(env.get("AWS_DEFAULT_REGION")));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        if !is_name(&region) {
            return Err("AWS_REGION or AWS_DEFAULT_REGION is not a region name, such as us-east-1".to_owned());
        }
        let endpoint = match &bucket.endpoint {
            None => env.endpoint(&[&["AWS_ENDPOINT_URL_S3"][..], &GENERIC_ENDPOINTS].concat())?,
            endpoint => endpoint.clone(),
        };
        let endpoint = endpoint.unwrap_or_else(|| amazon("s3", &region));
        let label = format!("{}.", bucket.name.to_ascii_lowercase());
        let domain = domain(&endpoint);
        let is_ambiguous = domain.as_ref().is_some_and(|domain| domain.starts_with(&label));
        let with_bucket = if is_ambiguous { "://".to_owned() } else { format!("://{label}") };
        let virtual_hosted = domain.map(|_| endpoint.replacen("://", &with_bucket, 1));
        if bucket.addressing == Some(Addressing::Virtual) && virtual_hosted.is_none() {
            return Err("addressing=virtual needs an endpoint with a host name, not an IP address".to_owned());
        }
        Ok(Self { region, path_style: format!("{endpoint}/{}", bucket.name), endpoint, virtual_hosted, is_ambiguous })
    }

    pub(super) fn bucket_url(&self, addressing: Addressing) -> &str {
        self.virtual_hosted.as_ref().filter(|_| addressing == Addressing::Virtual).unwrap_or(&self.path_style)
    }

    /// Returns where to exchange a web identity token. The token for a private store never goes to Amazon by default.
    pub(super) fn sts_endpoint(&self, env: &Environment) -> Result<String, String> {
        if let Some(endpoint) = env.endpoint(&["AWS_ENDPOINT_URL_STS"])? {
            return Ok(endpoint);
        }
        let mut candidates = env.endpoint(&GENERIC_ENDPOINTS)?.into_iter().chain([self.endpoint.clone()]);
        Ok(candidates.find(|endpoint| !is_amazon(endpoint)).unwrap_or_else(|| amazon("sts", &self.region)))
    }
}

fn amazon(service: &str, region: &str) -> String {
    let suffix = match region.split('-').next() {
        Some("cn") => "com.cn",
        Some("eusc") => "eu",
        _ => "com",
    };
    format!("https://{service}.{region}.amazonaws.{suffix}")
}

fn is_amazon(endpoint: &str) -> bool {
    let suffixes = [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".api.aws"];
    domain(endpoint).is_some_and(|domain| suffixes.iter().any(|suffix| domain.ends_with(suffix)))
}

fn domain(endpoint: &str) -> Option<String> {
    match Url::parse(endpoint).ok()?.host()? {
        Host::Domain(domain) => Some(domain.to_owned()),
        _ => None,
    }
}

pub(super) struct Environment<'a>(pub(super) Variables<'a>);

impl Environment<'_> {
    /// Ignores surrounding whitespace, such as the newline at the end of a Kubernetes Secret, and empty values.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        (self.0)(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// Returns the URL in the first of these variables that is set.
    pub(super) fn endpoint(&self, names: &[&str]) -> Result<Option<String>, String> {
        let found = names.iter().find_map(|name| Some((name, self.get(name)?)));
        found.map(|(name, url)| parse_endpoint(&url).map_err(|cause| format!("{name} {cause}"))).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Location;

    #[test]
    fn sts_follows_the_region_or_the_private_store() {
        let (private, other) = ("https://store.test", "https://other.test");
        let (china, irish) = ("https://s3.cn-north-1.amazonaws.com.cn", "https://s3.eu-west-1.amazonaws.com");
        for (query, variable, s3, sts) in [
            ("region=cn-north-1", ("", ""), china, "https://sts.cn-north-1.amazonaws.com.cn"),
            ("region=eu-west-1", ("AWS_ENDPOINT_URL", irish), irish, "https://sts.eu-west-1.amazonaws.com"),
            ("", ("AWS_ENDPOINT_URL", private), private, private),
            ("", ("AWS_ENDPOINT_URL_S3", private), private, private),
            ("endpoint=https://store.test", ("", ""), private, private),
            ("endpoint=https://store.test", ("AWS_ENDPOINT_URL", other), private, other),
            ("endpoint=https://store.test", ("AWS_ENDPOINT_URL_STS", other), private, other),
        ] {
            let bucket = Location::parse(&format!("s3://bucket?{query}")).unwrap().bucket.unwrap();
            let env = Environment(&|name| (name == variable.0).then(|| variable.1.to_owned()));
            let settings = Settings::new(&bucket, &env).unwrap();
            assert_eq!(settings.bucket_url(Addressing::Path), format!("{s3}/bucket"));
            assert_eq!(settings.bucket_url(Addressing::Virtual), s3.replace("://", "://bucket."));
            assert_eq!(settings.sts_endpoint(&env).unwrap(), sts);
        }
    }
}
