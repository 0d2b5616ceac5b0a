//! Feature gates: `--feature-gates=A=true,B=false`.
//!
//! What etcd's gates turn on is either how Cetera always works or does not exist here, so none of them changes anything;
//! [`GATES`] says which is which. A gate that etcd does not know is refused, as there.

/// A feature gate of etcd 3.7.
#[derive(Debug)]
pub struct Gate {
    /// Its name.
    pub name: &'static str,
    /// `ALPHA` or `BETA`.
    pub stage: &'static str,
    /// Whether etcd has it on by default.
    pub default: bool,
    /// What there is instead of it.
    pub here: &'static str,
}

const fn gate(name: &'static str, stage: &'static str, default: bool, here: &'static str) -> Gate {
    Gate { name, stage, default, here }
}

/// All of them, by name.
pub const GATES: &[Gate] = &[
    gate("CompactHashCheck", "ALPHA", false, "members always compare the hashes of their states"),
    gate("FastLeaseKeepAlive", "BETA", true, "renewals never wait for the log to be applied"),
    gate("InitialCorruptCheck", "ALPHA", false, "members always compare the hashes of their states"),
    gate("LeaseCheckpoint", "ALPHA", false, "what is left of leases that nobody renews is always recorded"),
    gate("LeaseCheckpointPersist", "ALPHA", false, "what is left of leases that nobody renews is always recorded"),
    gate("PriorityRequest", "ALPHA", false, "the end of leases never waits behind other writes"),
    gate("SetMemberLocalAddr", "ALPHA", false, "the system chooses the address that members call from"),
    gate("StopGRPCServiceOnDefrag", "ALPHA", false, "there is no defragmentation"),
    gate("TxnModeWriteWithSharedBuffer", "BETA", true, "there is no such buffer"),
];

/// Names that stand for all gates of a stage.
const STAGES: [(&str, &str); 2] = [("AllAlpha", "ALPHA"), ("AllBeta", "BETA")];

/// Reads pairs of a gate and whether it is on.
fn pairs(text: &str) -> impl Iterator<Item = Result<(&str, bool), String>> {
    text.split(',').map(str::trim).filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').ok_or_else(|| format!("missing bool value for {pair}"))?;
        let value = match super::shape::canonical(super::Kind::Bool, value.trim()) {
            Ok(value) => value == "true",
            Err(_) => return Err(format!("invalid value of {}={}, err: not a boolean", name.trim(), value.trim())),
        };
        Ok((name.trim(), value))
    })
}

/// Whether `text` names gates that exist.
///
/// # Errors
/// The pair that is none, in etcd's words.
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

/// Whether a gate is on, given what was said about gates.
pub fn is_on(text: &str, name: &str) -> bool {
    let Some(gate) = GATES.iter().find(|gate| gate.name == name) else { return false };
    let said = |wanted: &str| pairs(text).filter_map(Result::ok).filter(|(name, _)| *name == wanted).last();
    let all = STAGES.iter().find(|(_, stage)| *stage == gate.stage).and_then(|(all, _)| said(all));
    said(name).or(all).map_or(gate.default, |(_, on)| on)
}

/// All gates by name, those among them that stand for others: name, stage and whether it is on.
pub fn states(text: &str) -> Vec<(&'static str, &'static str, bool)> {
    let said = |name: &str| pairs(text).filter_map(Result::ok).filter(|(said, _)| *said == name).last();
    let all = STAGES.iter().map(|(name, stage)| (*name, *stage, said(name).is_some_and(|(_, on)| on)));
    all.chain(GATES.iter().map(|gate| (gate.name, gate.stage, is_on(text, gate.name)))).collect()
}

/// `text` with one more pair.
pub(super) fn with(text: &str, gate: &str, value: &str) -> String {
    let comma = if text.is_empty() { "" } else { "," };
    format!("{text}{comma}{gate}={value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gates_are_etcds() {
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
    fn what_is_said_of_one_gate_beats_what_is_said_of_all() {
        assert!(is_on("", "FastLeaseKeepAlive") && !is_on("", "PriorityRequest"));
        assert!(is_on("AllAlpha=true", "PriorityRequest") && is_on("AllAlpha=false", "FastLeaseKeepAlive"));
        assert!(!is_on("PriorityRequest=false,AllAlpha=true", "PriorityRequest"));
        assert!(!is_on("FastLeaseKeepAlive=true,FastLeaseKeepAlive=false", "FastLeaseKeepAlive"));
    }
}
