//! Defines the wait states of Traffic RPCs.

use cetera_proto::ceterapb::Limit;

use crate::calls::Call;

#[derive(Debug)]
pub(crate) enum Wait {
    /// The read confirmation for a list of the limits.
    List(Box<Call>),
    /// The reports of all members.
    Survey,
    /// A read confirmation, and then the check that the members support the limit.
    FeatureCheck(Box<(Call, Limit)>),
    /// The log entry that raises the feature level.
    FeatureRaise(Box<(Call, Limit)>),
}
