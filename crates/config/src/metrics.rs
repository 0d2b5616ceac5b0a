//! Collects the settings that `/metrics` depends on or reports.

use crate::flags::{Values, gates};

#[derive(Clone, Debug, Default)]
pub struct MetricsConfig {
    /// `--metrics=extensive`, which adds latency histograms by method.
    pub extensive: bool,
    /// The name, stage and state of each feature gate.
    pub features: Vec<(&'static str, &'static str, bool)>,
}

impl MetricsConfig {
    pub(super) fn new(values: &Values) -> MetricsConfig {
        let extensive = values.text("metrics") == "extensive";
        MetricsConfig { extensive, features: gates::states(values.text("feature-gates")) }
    }
}
