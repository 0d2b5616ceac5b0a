//! Reads the `--distributed-tracing-*` flags.

use crate::flags::Values;

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TracingConfig {
    pub address: String,
    pub service_name: String,
    pub instance_id: String,
    /// How many of a million requests without a trace context start a trace.
    pub sampling_rate: u32,
}

impl TracingConfig {
    pub const SAMPLING_RATE_MAX: u32 = 1_000_000;

    /// Returns `None` if tracing is off. As in etcd, the rate is then not checked.
    pub(super) fn read(values: &Values) -> Result<Option<TracingConfig>, String> {
        if !values.bool("enable-distributed-tracing") {
            return Ok(None);
        }
        let text = |name: &str| values.text(&format!("distributed-tracing-{name}")).to_owned();
        let (rate, max) = (text("sampling-rate"), Self::SAMPLING_RATE_MAX);
        let sampling_rate = rate.parse().ok().filter(|rate| *rate <= max).ok_or_else(|| {
            let bound = if rate.starts_with('-') { "positive".to_owned() } else { format!("less than {max}") };
            // The misspelling is etcd's.
            format!(
                "distributed tracing configurition is not valid: (tracing sampling rate must be {bound}); set \
                 --distributed-tracing-sampling-rate from 0 to {max}"
            )
        })?;
        let (address, service_name, instance_id) = (text("address"), text("service-name"), text("instance-id"));
        Ok(Some(TracingConfig { address, service_name, instance_id, sampling_rate }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn read(arguments: &str) -> Result<Option<TracingConfig>, String> {
        let arguments: Vec<_> = arguments.split(' ').map(Into::into).collect();
        let config = Config::read(&arguments, std::iter::empty(), &mut Vec::new());
        config.map(|config| config.tracing).map_err(|stop| format!("{stop:?}"))
    }

    #[test]
    fn current_and_experimental_names_work_as_flags_and_keys() {
        let (address, service_name) = ("localhost:4317".into(), "etcd".into());
        let expected = Ok(Some(TracingConfig { address, service_name, instance_id: String::new(), sampling_rate: 5 }));
        let file = tempfile::NamedTempFile::new().unwrap();
        for prefix in ["", "experimental-"] {
            let [on, rate] = ["enable-distributed-tracing", "distributed-tracing-sampling-rate"];
            assert_eq!(read(&format!("--{prefix}{on} --{prefix}{rate}=5")), expected);
            std::fs::write(&file, format!("{prefix}{on}: true\n{prefix}{rate}: 5")).unwrap();
            assert_eq!(read(&format!("--config-file={}", file.path().display())), expected);
        }
    }

    #[test]
    fn the_rate_is_checked_only_if_tracing_is_on() {
        for (rate, error) in [(-1, "must be positive"), (1_000_001, "must be less than 1000000")] {
            let flag = format!("--distributed-tracing-sampling-rate={rate}");
            assert_eq!(read(&flag), Ok(None));
            assert!(read(&format!("--enable-distributed-tracing {flag}")).unwrap_err().contains(error));
        }
    }
}
