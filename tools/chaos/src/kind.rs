//! Lists the kinds of faults and their requirements.

/// A kind of fault.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
#[allow(missing_docs)] // docs/internals/testing.md describes the faults.
pub enum Kind {
    Kill,
    KillInStart,
    KillSome,
    KillAll,
    Pause,
    PauseSome,
    Terminate,
    Rolling,
    MoveLeader,
    Replace,
    Snapshot,
    Partition,
    Loss,
    Delay,
    Hold,
    Reset,
    Refuse,
    Split,
    IsolateLeader,
    Isolate,
    OneWay,
    Bridge,
    LinkLoss,
    LinkDelay,
    LinkHold,
    LinkReset,
    FullDisk,
    NoSpace,
    SlowDisk,
    StalledDisk,
    FailedSync,
    FailedWrite,
    WallClock,
    ClockJump,
}

/// The requirements of a kind of fault.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Needs {
    /// The minimum cluster size.
    pub members: usize,
    /// A packet filter.
    pub filter: bool,
    /// The required connection between members. Packets can be dropped only on direct links.
    pub links: Option<Topology>,
    /// A small disk.
    pub disk: bool,
    /// A server with fault hooks.
    pub hooks: bool,
    /// Both etcd members and Cetera members.
    pub mixed: bool,
}

/// How members connect to each other.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Topology {
    Direct,
    Proxied,
}

impl Kind {
    /// All kinds, with the names that `--faults` accepts.
    pub const ALL: [(Kind, &'static str); 34] = [
        (Kind::Kill, "kill"),
        (Kind::KillInStart, "kill during start"),
        (Kind::KillSome, "kill several"),
        (Kind::KillAll, "kill all"),
        (Kind::Pause, "pause"),
        (Kind::PauseSome, "pause several"),
        (Kind::Terminate, "SIGTERM"),
        (Kind::Rolling, "rolling restart"),
        (Kind::MoveLeader, "leadership moved"),
        (Kind::Replace, "member replaced"),
        (Kind::Snapshot, "forced snapshot"),
        (Kind::Partition, "cut off from clients"),
        (Kind::Loss, "packet loss to clients"),
        (Kind::Delay, "delay"),
        (Kind::Hold, "held connections"),
        (Kind::Reset, "reset connections"),
        (Kind::Refuse, "refused connections"),
        (Kind::Split, "partition in two"),
        (Kind::IsolateLeader, "isolated leader"),
        (Kind::Isolate, "isolated member"),
        (Kind::OneWay, "one-way cut"),
        (Kind::Bridge, "bridge"),
        (Kind::LinkLoss, "packet loss between members"),
        (Kind::LinkDelay, "delay between members"),
        (Kind::LinkHold, "held links"),
        (Kind::LinkReset, "reset links"),
        (Kind::FullDisk, "full disk"),
        (Kind::NoSpace, "no space"),
        (Kind::SlowDisk, "slow disk"),
        (Kind::StalledDisk, "stalled disk"),
        (Kind::FailedSync, "failed sync"),
        (Kind::FailedWrite, "failed write"),
        (Kind::WallClock, "time of day"),
        (Kind::ClockJump, "clock jump"),
    ];

    pub fn name(self) -> &'static str {
        Kind::ALL.iter().find(|(kind, _)| *kind == self).map_or("?", |(_, name)| name)
    }

    /// Looks up kinds by name. Fails on an unknown name.
    pub fn named(names: &[&str]) -> Result<Vec<Kind>, String> {
        let known = || Kind::ALL.map(|(_, name)| name).join(", ");
        let of = |wanted: &&str| Kind::ALL.iter().find(|(_, name)| name == wanted).map(|(kind, _)| *kind);
        names
            .iter()
            .map(|name| of(name).ok_or_else(|| format!("unknown fault {name:?}; expected: {}", known())))
            .collect()
    }

    pub fn needs(self) -> Needs {
        let one = Needs { members: 1, ..Needs::default() };
        let group = Needs { members: 3, ..one };
        let links = |topology| Needs { links: Some(topology), ..group };
        match self {
            Kind::KillSome | Kind::KillAll | Kind::PauseSome | Kind::Rolling | Kind::MoveLeader | Kind::Replace => {
                group
            }
            Kind::Snapshot => Needs { mixed: true, ..group },
            Kind::Partition | Kind::Loss => Needs { filter: true, ..one },
            Kind::Split | Kind::IsolateLeader | Kind::Isolate | Kind::OneWay | Kind::Bridge | Kind::LinkLoss => {
                Needs { filter: true, ..links(Topology::Direct) }
            }
            Kind::LinkDelay | Kind::LinkHold | Kind::LinkReset => links(Topology::Proxied),
            Kind::FullDisk => Needs { disk: true, ..one },
            Kind::NoSpace
            | Kind::SlowDisk
            | Kind::StalledDisk
            | Kind::FailedSync
            | Kind::FailedWrite
            | Kind::WallClock
            | Kind::ClockJump => Needs { hooks: true, ..one },
            _ => one,
        }
    }

    /// Returns whether the fault affects the whole cluster rather than one member.
    pub fn is_cluster_wide(self) -> bool {
        self.needs().members > 1 || self.delays_disks()
    }

    /// Returns whether the fault slows or stalls the disks of any number of members.
    pub fn delays_disks(self) -> bool {
        matches!(self, Kind::SlowDisk | Kind::StalledDisk)
    }

    /// Returns the fault's exclusion group. Faults of one group would undo each other, so they never overlap on a
    /// member.
    pub fn slot(self) -> Kind {
        match self {
            Kind::KillInStart | Kind::Terminate => Kind::Kill,
            Kind::LinkDelay | Kind::LinkReset => Kind::LinkHold,
            Kind::NoSpace | Kind::FailedWrite => Kind::FailedSync,
            Kind::StalledDisk => Kind::SlowDisk,
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_kind_is_listed_once() {
        let kinds: BTreeSet<Kind> = Kind::ALL.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds.len(), Kind::ALL.len());
        assert_eq!(Kind::ClockJump as usize + 1, Kind::ALL.len());
    }
}
