//! Parses `--feature-gates=A=true,B=false` (F-21).
//!
//! No gate changes Cetera's behavior: each feature is either always on or absent. As in etcd, unknown gates are
//! rejected.

/// A feature gate of etcd 3.7.
#[derive(Debug)]
pub struct Gate {
    pub name: &'static str,
    /// `ALPHA` or `BETA`.
    pub stage: &'static str,
    /// Whether etcd enables it by default.
    pub default: bool,
    /// Why the gate has no effect in Cetera.
    pub note: &'static str,
}

const fn gate(name: &'static str, stage: &'static str, default: bool, note: &'static str) -> Gate {
    Gate { name, stage, default, note }
}

/// All gates, sorted by name.
pub(crate) const GATES: &[Gate] = &[
    gate("CompactHashCheck", "ALPHA", false, "members always compare state hashes"),
    gate("FastLeaseKeepAlive", "BETA", true, "renewals never wait for the log to be applied"),
    gate("InitialCorruptCheck", "ALPHA", false, "members always compare state hashes"),
    gate("LeaseCheckpoint", "ALPHA", false, "the remaining TTL of an idle lease is always recorded"),
    gate("LeaseCheckpointPersist", "ALPHA", false, "the remaining TTL of an idle lease is always recorded"),
    gate("PriorityRequest", "ALPHA", false, "lease expiry never waits behind other writes"),
    gate("SetMemberLocalAddr", "ALPHA", false, "the OS chooses the source address of peer connections"),
    gate("StopGRPCServiceOnDefrag", "ALPHA", false, "Cetera does not defragment"),
    gate("TxnModeWriteWithSharedBuffer", "BETA", true, "Cetera has no such buffer"),
];

/// Names that set every gate of a stage.
const STAGES: [(&str, &str); 2] = [("AllAlpha", "ALPHA"), ("AllBeta", "BETA")];

fn pairs(text: &str) -> impl Iterator<Item = Result<(&str, bool), String>> {
    text.split(',').map(str::trim).filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').ok_or_else(|| format!("missing bool value for {pair}"))?;
        let invalid = |_| format!("invalid value of {}={}, err: not a boolean", name.trim(), value.trim());
        let value = cetera_formats::parse_bool(value.trim()).map_err(invalid)?;
        Ok((name.trim(), value))
    })
}

/// Validates a `--feature-gates` value. Errors use etcd's text.
pub fn check(text: &str) -> Result<(), String> {
    for pair in pairs(text) {
        let (name, _) = pair?;
        let is_known = GATES.iter().any(|gate| gate.name == name) || STAGES.iter().any(|(all, _)| *all == name);
        if !is_known {
            return Err(format!("unrecognized feature gate: {name}"));
        }
    }
    if !is_on(text, "LeaseCheckpoint") && is_on(text, "LeaseCheckpointPersist") {
        return Err(
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint".into()
        );
    }
    Ok(())
}

/// Returns whether the `--feature-gates` value `text` leaves a gate enabled.
pub fn is_on(text: &str, name: &str) -> bool {
    let Some(gate) = GATES.iter().find(|gate| gate.name == name) else { return false };
    let setting = |wanted: &str| pairs(text).filter_map(Result::ok).filter(|(name, _)| *name == wanted).last();
    let all = STAGES.iter().find(|(_, stage)| *stage == gate.stage).and_then(|(all, _)| setting(all));
    setting(name).or(all).map_or(gate.default, |(_, on)| on)
}

/// Returns the name, stage and state of every gate, including `AllAlpha` and `AllBeta`.
pub fn states(text: &str) -> Vec<(&'static str, &'static str, bool)> {
    let setting = |name: &str| pairs(text).filter_map(Result::ok).filter(|(gate, _)| *gate == name).last();
    let all = STAGES.iter().map(|(name, stage)| (*name, *stage, setting(name).is_some_and(|(_, on)| on)));
    all.chain(GATES.iter().map(|gate| (gate.name, gate.stage, is_on(text, gate.name)))).collect()
}

/// Joins two lists of gates. The second takes precedence.
pub(super) fn join(first: &str, second: &str) -> String {
    let comma = if first.is_empty() || second.is_empty() { "" } else { "," };
    format!("{first}{comma}{second}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feature_gates_match_etcd() {
        assert_eq!(check(""), Ok(()));
        assert_eq!(check("CompactHashCheck=true, InitialCorruptCheck=false,AllAlpha=1"), Ok(()));
        assert_eq!(check("NoSuch=true"), Err("unrecognized feature gate: NoSuch".into()));
        assert_eq!(check("CompactHashCheck"), Err("missing bool value for CompactHashCheck".into()));
        assert!(check("CompactHashCheck=maybe").is_err());
        assert!(check("LeaseCheckpointPersist=true").is_err());
        assert_eq!(check("LeaseCheckpoint=true,LeaseCheckpointPersist=true"), Ok(()));
        assert!(GATES.is_sorted_by_key(|gate| gate.name));
    }

    #[test]
    fn a_specific_gate_overrides_a_group_setting() {
        assert!(is_on("", "FastLeaseKeepAlive") && !is_on("", "PriorityRequest"));
        assert!(is_on("AllAlpha=true", "PriorityRequest") && is_on("AllAlpha=false", "FastLeaseKeepAlive"));
        assert!(!is_on("PriorityRequest=false,AllAlpha=true", "PriorityRequest"));
        assert!(!is_on("FastLeaseKeepAlive=true,FastLeaseKeepAlive=false", "FastLeaseKeepAlive"));
    }
}
