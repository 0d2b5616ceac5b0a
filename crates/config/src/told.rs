//! What metrics tell of the configuration, or depend on.

use crate::flags::{Values, gates};

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// `--metrics=extensive`: how long calls took, by method.
    pub extensive: bool,
    /// `--feature-gates`: name, stage and whether it is on.
    pub features: Vec<(&'static str, &'static str, bool)>,
}

impl Told {
    pub(super) fn new(values: &Values) -> Told {
        let extensive = values.text("metrics") == "extensive";
        Told { extensive, features: gates::states(values.text("feature-gates")) }
    }
}
