//! Accepts the flags of etcd 3.5 and 3.6 that 3.7 removed, so that existing unit files keep working (F-13).

use super::{Kind, Origin, Values, gates, syntax, table};

#[derive(Debug)]
pub(super) struct RemovedFlag {
    pub(super) name: &'static str,
    replacement: Replacement,
}

#[derive(Debug)]
enum Replacement {
    /// A flag that takes the same values.
    Flag(&'static str),
    /// A feature gate.
    Gate(&'static str),
    /// None, because the v2 store and proxy are gone. Only the listed values, which disable them, are accepted.
    None(Kind, &'static [&'static str]),
}

const fn flag(name: &'static str, new: &'static str) -> RemovedFlag {
    RemovedFlag { name, replacement: Replacement::Flag(new) }
}

const fn gate(name: &'static str, new: &'static str) -> RemovedFlag {
    RemovedFlag { name, replacement: Replacement::Gate(new) }
}

const fn dropped(name: &'static str, kind: Kind, allowed: &'static [&'static str]) -> RemovedFlag {
    RemovedFlag { name, replacement: Replacement::None(kind, allowed) }
}

/// Accepts any value: the timeouts of a disabled proxy do not matter.
const ANY: &[&str] = &[];

const REMOVED: &[RemovedFlag] = &[
    flag("experimental-bootstrap-defrag-threshold-megabytes", "bootstrap-defrag-threshold-megabytes"),
    flag("experimental-compact-hash-check-time", "compact-hash-check-time"),
    flag("experimental-compaction-batch-limit", "compaction-batch-limit"),
    flag("experimental-compaction-sleep-interval", "compaction-sleep-interval"),
    flag("experimental-corrupt-check-time", "corrupt-check-time"),
    flag("experimental-distributed-tracing-address", "distributed-tracing-address"),
    flag("experimental-distributed-tracing-instance-id", "distributed-tracing-instance-id"),
    flag("experimental-distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate"),
    flag("experimental-distributed-tracing-service-name", "distributed-tracing-service-name"),
    flag("experimental-downgrade-check-time", "downgrade-check-time"),
    flag("experimental-enable-distributed-tracing", "enable-distributed-tracing"),
    flag("experimental-memory-mlock", "memory-mlock"),
    flag("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification"),
    flag("experimental-snapshot-catchup-entries", "snapshot-catchup-entries"),
    flag("experimental-warning-apply-duration", "warning-apply-duration"),
    flag("experimental-warning-unary-request-duration", "warning-unary-request-duration"),
    flag("experimental-watch-progress-notify-interval", "watch-progress-notify-interval"),
    gate("experimental-compact-hash-check-enabled", "CompactHashCheck"),
    gate("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
    gate("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    gate("experimental-initial-corrupt-check", "InitialCorruptCheck"),
    gate("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    gate("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
    dropped("discovery", Kind::Text, &[""]),
    dropped("discovery-proxy", Kind::Text, &[""]),
    dropped("enable-v2", Kind::Bool, &["false"]),
    dropped("experimental-enable-v2v3", Kind::Text, &[""]),
    dropped("proxy", Kind::Text, &["off"]),
    dropped("proxy-dial-timeout", Kind::Uint, ANY),
    dropped("proxy-failure-wait", Kind::Uint, ANY),
    dropped("proxy-read-timeout", Kind::Uint, ANY),
    dropped("proxy-refresh-interval", Kind::Uint, ANY),
    dropped("proxy-write-timeout", Kind::Uint, ANY),
];

pub(super) fn find(name: &str) -> Option<&'static RemovedFlag> {
    REMOVED.iter().find(|removed| removed.name == name)
}

impl RemovedFlag {
    pub(super) fn kind(&self) -> Kind {
        match &self.replacement {
            Replacement::Flag(new) => table::find(new).kind,
            Replacement::Gate(_) => Kind::Bool,
            Replacement::None(kind, _) => *kind,
        }
    }

    /// Applies `text` to the replacement and returns its name. Returns `None` if the flag can safely be ignored.
    pub(super) fn apply(&self, values: &mut Values, text: &str, origin: Origin) -> Result<Option<String>, String> {
        let text = match self.replacement {
            Replacement::Flag(new) => table::find(new).canonical(text)?,
            _ => syntax::canonical(self.kind(), text)?,
        };
        // etcd 3.7 ignores a removed variable or key, so it must neither override its replacement nor prevent startup.
        let is_weak = origin != Origin::CommandLine;
        match &self.replacement {
            Replacement::Flag(new) if is_weak && values.is_set(new) => Ok(None),
            Replacement::Flag(new) => {
                values.set(new, text, origin);
                Ok(Some(format!("--{new}")))
            }
            Replacement::Gate(gate) => {
                let (current, pair) = (values.text("feature-gates"), format!("{gate}={text}"));
                let gates = if is_weak { gates::join(&pair, current) } else { gates::join(current, &pair) };
                if is_weak && gates::check(&gates).is_err() {
                    return Ok(None);
                }
                values.set("feature-gates", gates, origin);
                Ok(Some(format!("--feature-gates={gate}={text}")))
            }
            Replacement::None(_, allowed) if allowed.is_empty() || allowed.contains(&text.as_str()) => Ok(None),
            Replacement::None(..) => Err("etcd 3.6 removed the v2 store and proxy; remove this flag".to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::super::{Note, Stop};
    use super::*;

    fn parse(arguments: &[&str]) -> Result<(Values, Vec<Note>), Stop> {
        let mut values = Values::defaults();
        let mut notes = Vec::new();
        let arguments: Vec<OsString> = arguments.iter().map(OsString::from).collect();
        values.parse(&arguments, &mut notes)?;
        values.check_effects(&mut notes).map(|()| (values, notes))
    }

    #[test]
    fn removed_flags_are_undefined_and_their_replacements_exist() {
        for removed in REMOVED {
            assert!(table::SECTIONS.iter().flat_map(|section| section.flags).all(|flag| flag.name != removed.name));
            match &removed.replacement {
                Replacement::Flag(new) => assert_eq!(table::find(new).name, *new),
                Replacement::Gate(gate) => {
                    assert_eq!(gates::check(&format!("LeaseCheckpoint=true,{gate}=true")), Ok(()))
                }
                Replacement::None(..) => {}
            }
        }
    }

    #[test]
    fn former_flag_names_map_to_their_replacements() {
        // The flags that kubeadm writes for 3.5.
        let (values, notes) = parse(&[
            "--experimental-initial-corrupt-check=true",
            "--experimental-watch-progress-notify-interval=5s",
            "--experimental-enable-lease-checkpoint",
            "--enable-v2=false",
            "--proxy=off",
        ])
        .expect("a unit file of 3.5 works");
        assert_eq!(values.text("watch-progress-notify-interval"), "5s");
        assert_eq!(values.text("feature-gates"), "InitialCorruptCheck=true,LeaseCheckpoint=true");
        let interval = "--watch-progress-notify-interval".to_string();
        assert!(notes.contains(&Note::Renamed("experimental-watch-progress-notify-interval", interval)));
        assert!(notes.contains(&Note::Ignored("enable-v2")));
        for gone in ["--enable-v2", "--proxy=on", "--discovery=https://discovery.etcd.io/x", "--proxy-dial-timeout=x"] {
            assert!(matches!(parse(&[gone]), Err(Stop::Usage(_))), "{gone}");
        }
    }

    #[test]
    fn former_flag_names_work_as_environment_variables() {
        let mut values = Values::defaults();
        let variable = ("ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION".to_string(), "1s".to_string());
        values.parse_environment([variable].into_iter(), &mut Vec::new()).expect("valid");
        assert_eq!(
            (values.text("warning-apply-duration"), values.origin("warning-apply-duration")),
            ("1s", Origin::Environment)
        );
    }
}
