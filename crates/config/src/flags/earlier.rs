//! Flags of etcd 3.5 and 3.6 that 3.7 has no more: what a unit file says with them goes on working.

use super::{Kind, Origin, Values, gates, shape, table};

/// A flag of an earlier release.
#[derive(Debug)]
pub(super) struct Earlier {
    pub(super) name: &'static str,
    now: Now,
}

/// What took its place.
#[derive(Debug)]
enum Now {
    /// This flag, with the same values.
    Flag(&'static str),
    /// This feature gate.
    Gate(&'static str),
    /// Nothing: the store and the proxy of etcd 2 are gone. These values ask for none.
    Nothing(Kind, &'static [&'static str]),
}

const fn flag(name: &'static str, now: &'static str) -> Earlier {
    Earlier { name, now: Now::Flag(now) }
}

const fn gate(name: &'static str, now: &'static str) -> Earlier {
    Earlier { name, now: Now::Gate(now) }
}

const fn gone(name: &'static str, kind: Kind, harmless: &'static [&'static str]) -> Earlier {
    Earlier { name, now: Now::Nothing(kind, harmless) }
}

/// A proxy that is off has no times that could matter.
const ANY: &[&str] = &[];

const EARLIER: &[Earlier] = &[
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
    gone("discovery", Kind::Text, &[""]),
    gone("discovery-proxy", Kind::Text, &[""]),
    gone("enable-v2", Kind::Bool, &["false"]),
    gone("experimental-enable-v2v3", Kind::Text, &[""]),
    gone("proxy", Kind::Text, &["off"]),
    gone("proxy-dial-timeout", Kind::Uint, ANY),
    gone("proxy-failure-wait", Kind::Uint, ANY),
    gone("proxy-read-timeout", Kind::Uint, ANY),
    gone("proxy-refresh-interval", Kind::Uint, ANY),
    gone("proxy-write-timeout", Kind::Uint, ANY),
];

/// The flag of an earlier release with this name.
pub(super) fn find(name: &str) -> Option<&'static Earlier> {
    EARLIER.iter().find(|earlier| earlier.name == name)
}

impl Earlier {
    /// Shape of its value.
    pub(super) fn kind(&self) -> Kind {
        match &self.now {
            Now::Flag(now) => table::find(now).kind,
            Now::Gate(_) => Kind::Bool,
            Now::Nothing(kind, _) => *kind,
        }
    }

    /// Gives `text` to what took its place, and tells what that is. `None`: nothing did, and nothing is lost.
    pub(super) fn take(&self, values: &mut Values, text: &str, origin: Origin) -> Result<Option<String>, String> {
        let text = shape::canonical(self.kind(), text)?;
        match &self.now {
            Now::Flag(now) => {
                values.set(now, text, origin);
                Ok(Some(format!("--{now}")))
            }
            Now::Gate(gate) => {
                let gates = gates::with(values.text("feature-gates"), gate, &text);
                values.set("feature-gates", gates, origin);
                Ok(Some(format!("--feature-gates={gate}={text}")))
            }
            Now::Nothing(_, harmless) if harmless.is_empty() || harmless.contains(&text.as_str()) => Ok(None),
            Now::Nothing(..) => Err("etcd 3.6 removed it together with the store and the proxy of etcd 2".to_string()),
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
    fn successors_are_there_and_names_are_free() {
        for earlier in EARLIER {
            assert!(table::SECTIONS.iter().flat_map(|section| section.flags).all(|flag| flag.name != earlier.name));
            match &earlier.now {
                Now::Flag(now) => assert_eq!(table::find(now).name, *now),
                Now::Gate(gate) => assert_eq!(gates::check(&format!("LeaseCheckpoint=true,{gate}=true")), Ok(())),
                Now::Nothing(..) => {}
            }
        }
    }

    #[test]
    fn earlier_names_stand_for_their_successors() {
        // As kubeadm writes for 3.5.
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
    fn earlier_names_count_as_variables_too() {
        let mut values = Values::defaults();
        let variable = ("ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION".to_string(), "1s".to_string());
        values.parse_environment([variable].into_iter(), &mut Vec::new()).expect("valid");
        assert_eq!(
            (values.text("warning-apply-duration"), values.origin("warning-apply-duration")),
            ("1s", Origin::Environment)
        );
    }
}
